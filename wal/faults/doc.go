// Package faults injects disk faults into a real daemon. It is compiled only into programs that are built
// with the tag "faults". There it does nothing unless the environment variable HOLDFAST_FAULTS contains a
// [Plan].
//
// # What it does
//
//   - [Injector.Do] executes an operation on a file or directory. If a rule of the plan applies to the
//     operation, the process is killed by SIGKILL before or after it, or the operation fails with ENOSPC
//     or EIO, hangs, or is omitted.
//   - If the plan asks for a record, the injector records what would certainly survive a power cut: for
//     each file the content, and for each directory the entries, that it had when its last successful
//     sync was called. [ReadRecord] reads the record, also after the process was killed at any time.
//   - Each injected fault is logged before it happens ([Record.Acts]).
//
// A sync that does not go through the injector is not recorded. So everything in the record certainly
// survives a power cut. Other data may survive, too.
//
// # Limits of this package
//
// It damages no files. jepsen/campaign uses the record and the data directory to choose what a power cut
// leaves. Each sync copies the whole file, so use it only with small segments.
package faults
