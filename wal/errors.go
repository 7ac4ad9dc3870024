package wal

import (
	"errors"
	"fmt"
)

var (
	// ErrCorrupt indicates that synced data is damaged. It is always wrapped in a [CorruptionError].
	ErrCorrupt = errors.New("data on disk is corrupt")
	// ErrFailed is returned by a write, sync or truncation that failed, and by every later call. The
	// outcome of that operation is unknown. The directory may only be reopened by a new process.
	ErrFailed = errors.New("log cannot be used after a failed write")
	// ErrClosed is returned by reads and writes after Close.
	ErrClosed = errors.New("log is closed")
	// ErrGap is returned by StoreLogs for entries that do not follow the last one. Nothing was
	// written.
	ErrGap = errors.New("entries are not contiguous with the log")
	// ErrTooLarge is returned for data that exceeds a limit of this package. Nothing was written.
	ErrTooLarge = errors.New("too large")
	// ErrInvalidRange is returned by DeleteRange for a range that would leave a gap. Nothing was deleted.
	ErrInvalidRange = errors.New("range is neither a prefix nor a suffix of the log")
	// ErrEntriesLost is returned by Reconcile when entries that this member has acknowledged are
	// neither in the log nor in a snapshot.
	ErrEntriesLost = errors.New("acknowledged entries are missing from the log and snapshots")
	// ErrNotFound is returned by Stable for a key that was never set. Raft compares the error text, so it must not
	// change.
	ErrNotFound = errors.New("not found")
)

// CorruptionError describes damaged data on disk. It wraps ErrCorrupt.
type CorruptionError struct {
	File   string
	Offset int64 // start of the damage, or 0 for the whole file
	Cause  string
}

// Error reports the file, the offset and the cause. The remedy depends on the cluster, so it is left to the caller.
func (f *CorruptionError) Error() string {
	return fmt.Sprintf("%v: %s: offset %d: %s", ErrCorrupt, f.File, f.Offset, f.Cause)
}

// Unwrap returns ErrCorrupt.
func (f *CorruptionError) Unwrap() error { return ErrCorrupt }
