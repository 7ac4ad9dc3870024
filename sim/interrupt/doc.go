// Package interrupt inserts preemption points into the guest's source code. A guest has one thread, and its goroutines
// switch only when they block. Without these points, a goroutine could never observe another's intermediate state, such
// as between an unlock and the next statement, or between two atomic writes.
//
// [File] inserts calls to runtime.Interrupt before each lock, after each unlock and atomic write (including deferred
// ones), and after each condition or assignment that reads an atomic. A call does nothing unless the run has enabled
// that point; see sim/build/interrupt.go.
package interrupt
