package wal

import (
	"errors"
	"fmt"
)

var (
	// ErrCorrupt means that data which had been synced is damaged. The error is a [Fault].
	ErrCorrupt = errors.New("data on disk is corrupt")
	// ErrFailed is returned by the write, sync or truncation that has failed or hung, and by every
	// call after it. The outcome of that operation is unknown: its data may be durable. Only a new
	// process may open the directory again.
	ErrFailed = errors.New("log cannot be used after a failed write")
	// ErrHangs is wrapped by the error of a write that took too long. The write may still complete
	// later.
	ErrHangs = errors.New("disk operation did not complete")
	// ErrClosed is returned by every call after Close.
	ErrClosed = errors.New("log is closed")
	// ErrGap is returned by StoreLogs for entries that do not follow the last one. Nothing was
	// written.
	ErrGap = errors.New("entries are not contiguous with the log")
	// ErrTooLarge is returned for data that exceeds a limit of this package. Nothing was written.
	ErrTooLarge = errors.New("too large")
	// ErrMiddle is returned by DeleteRange for a range that would leave a gap. Nothing was deleted.
	ErrMiddle = errors.New("range is neither a prefix nor a suffix of the log")
	// ErrEntriesLost is returned by Reconcile when entries that this member has acknowledged are
	// neither in the log nor in a snapshot.
	ErrEntriesLost = errors.New("acknowledged entries are missing from the log and snapshots")
	// ErrNotFound is returned by Stable for a key that was never set. raft compares the text, so it
	// must not be changed.
	ErrNotFound = errors.New("not found")
)

// Fault describes damage on disk. It wraps ErrCorrupt.
type Fault struct {
	File   string // path of the file
	Offset int64  // first damaged byte, or 0 if the whole file is meant
	Cause  string // what is wrong
}

const faultRemedy = "do not delete anything; back up the data directory, remove this member from the cluster, and add it again with an empty data directory"

// Error returns the text `what: where: cause; do this`.
func (f *Fault) Error() string {
	return fmt.Sprintf("%v: %s: offset %d: %s; %s", ErrCorrupt, f.File, f.Offset, f.Cause, faultRemedy)
}

// Unwrap returns ErrCorrupt.
func (f *Fault) Unwrap() error { return ErrCorrupt }
