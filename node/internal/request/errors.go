package request

import "errors"

// Request errors. Each guarantees that the request had no effect, so it is safe to retry.
var (
	// ErrNoLeader means that no leader is known, or that the contacted member is no longer the leader.
	ErrNoLeader = errors.New("no leader: the request was not processed")
	// ErrBusy means that a queue is full.
	ErrBusy = errors.New("too many requests in progress: the request was not processed")
	// ErrStopped means that this member is shutting down.
	ErrStopped = errors.New("member is stopping: the request was not processed")
	// ErrNotReady means that this member is not serving clients yet, because its state may be older than state that it
	// served earlier.
	ErrNotReady = errors.New("member has not caught up with the leader since startup")
	// ErrUnreadable means that the leader cannot decode the command, possibly because it runs an older version.
	ErrUnreadable = errors.New(
		"the leader cannot decode the command: the request was not processed; upgrade all members to the same version")
	// ErrForbidden means that the caller lacks permission for a watch or a privileged command.
	ErrForbidden = errors.New("insufficient credentials")
	// ErrTimeout means that a read could not be confirmed in time.
	ErrTimeout = errors.New("request timed out")
)

// ErrUnknown means that a write may have been applied, or may be applied later: the leader was deposed with the entry
// in flight, the log failed, the connection to the leader broke, or the request timed out. The write must never be
// retried on behalf of the caller.
var ErrUnknown = errors.New("request timed out, outcome unknown")

// ErrRemoved means that this member was removed from its cluster.
var ErrRemoved = errors.New("the member has been permanently removed from the cluster")

// RejectedError marks an error, such as an I/O error, that stopped a request before it could change the store. It does
// not override an ErrUnknown that it wraps.
type RejectedError struct{ cause error }

// Reject wraps err in a [RejectedError] with the same message. It returns nil if err is nil.
func Reject(err error) error {
	if err == nil {
		return nil
	}
	return &RejectedError{cause: err}
}

// Error implements error.
func (e *RejectedError) Error() string { return e.cause.Error() }

// Unwrap returns the marked error.
func (e *RejectedError) Unwrap() error { return e.cause }
