// Package interrupt lets the simulator's goroutines lose their turn between two statements. A guest has one thread, and
// Go switches goroutines only where they block. So without this no other goroutine ever sees what one has done by half:
// between the release of a lock and the next statement, or between two writes of atomics.
//
// File inserts calls of runtime.Interrupt into a source file: behind each release of a lock and each write of an atomic,
// deferred or not, before each lock, and where a block or a variable depends on an atomic. The call does nothing unless the run
// has chosen this point (see build_interrupt.go of package sim).
package interrupt
