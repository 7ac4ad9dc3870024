package node

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/node/backup"
	"holdfast/node/replica"
	"holdfast/node/watch"
)

// Outcome classifies the effect of an operation on the store.
type Outcome uint8

const (
	// Unknown means that the operation may have been applied, or may be applied later. Retrying it is safe only if it
	// is idempotent.
	Unknown Outcome = iota
	// Applied means that the operation is committed, and that this member has applied it.
	Applied
	// Rejected means that the operation had no effect and never will.
	Rejected
)

// String returns "unknown", "applied" or "rejected".
func (o Outcome) String() string { return [...]string{"unknown", "applied", "rejected"}[o] }

// OutcomeOf returns the outcome of an operation that returned err.
func OutcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return Applied
	case errors.Is(err, ErrUnknown), errors.Is(err, backup.ErrNoResult):
		return Unknown
	}
	return Rejected
}

// ErrUnknown is wrapped by the error of an operation whose outcome is [Unknown]. That error may also wrap one of the
// errors below as its cause, so check [OutcomeOf] first.
var ErrUnknown = replica.ErrUnknown

// Temporary errors. The operation may succeed if it is retried, possibly on another member.
var (
	ErrNoLeader        = replica.ErrNoLeader      // the cluster has no leader
	ErrBusy            = replica.ErrBusy          // a queue is full
	ErrStopped         = replica.ErrStopped       // this member is stopping
	ErrNotReady        = replica.ErrNotReady      // this member has not caught up since it started
	ErrTooManyWatchers = watch.ErrTooManyWatchers // this member has the maximum number of watches
	ErrTimeout         = replica.ErrTimeout       // the leader did not confirm a read in time
)

var temporary = []error{ErrNoLeader, ErrBusy, ErrStopped, ErrNotReady, ErrTooManyWatchers, ErrTimeout}

// Temporary returns the temporary sentinel error that err wraps. It returns nil if there is none, or if the outcome is
// unknown.
func Temporary(err error) error {
	if i := slices.IndexFunc(temporary, func(e error) bool { return errors.Is(err, e) }); i >= 0 &&
		OutcomeOf(err) == Rejected {
		return temporary[i]
	}
	return nil
}

// Authorization errors. Operations may also return [holdfast/node/auth.ErrBusy].
var (
	// ErrForbidden means that the caller lacks a permission.
	ErrForbidden = replica.ErrForbidden
	// ErrUnauthenticated is an ErrForbidden for a caller whose credentials are missing or wrong.
	ErrUnauthenticated = fmt.Errorf("%w", ErrForbidden)
	// ErrAccessUnknown means that the request was denied because this node cannot determine the current permissions.
	ErrAccessUnknown = errors.New("cannot check permissions")
)
