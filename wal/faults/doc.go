// Package faults injects disk faults into a real daemon. It is linked only into builds with the "faults" tag, and does
// nothing unless the environment variable HOLDFAST_FAULTS contains a [Plan].
//
// # Overview
//
//   - [Injector.Do] runs an operation on a file or directory. A matching rule can kill the process with SIGKILL before
//     or after the operation, or make the operation fail with ENOSPC or EIO, hang, or do nothing.
//   - If Plan.Record is set, the injector records the contents of each file and directory as of its last successful
//     sync. [ReadRecord] can read this record no matter when the process was killed.
//   - Each fault is logged before it is injected ([Record.Acts]).
//
// Recorded data is guaranteed to survive a power failure. Other data may also survive, because syncs that bypass the
// injector are not recorded.
//
// # Limitations
//
// The package does not corrupt files; jepsen/campaign simulates a power failure from the record and the data directory.
// Each sync copies the whole file, so use small segments.
package faults
