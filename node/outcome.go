package node

import (
	"errors"
	"fmt"

	"holdfast/kernel"
	"holdfast/node/auth"
	"holdfast/node/backup"
	"holdfast/node/backup/tables"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/request"
	"holdfast/node/keystore"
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

// OutcomeOf returns the outcome of an operation that returned err. An error is [Rejected] only if it is known to have
// had no effect; any other error is [Unknown].
//
// [V3.Campaign], [Node.Join] and [Member.RotateSecrets] consist of several steps, and are safe to repeat. Their outcome
// is that of the step that failed.
func OutcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return Applied
	case errors.Is(err, ErrUnknown): // checked first, because it may wrap the rejection of a retry
		return Unknown
	case isRejection(err):
		return Rejected
	}
	return Unknown
}

// rejections lists the sentinel errors, other than the temporary ones, that guarantee that nothing was changed. An
// error that has no such meaning by itself is marked with request.Reject where it occurs.
var rejections = []error{
	kernel.ErrLimit, kernel.ErrMalformed, request.ErrUnreadable,
	ErrForbidden, ErrAccessUnknown, ErrAuthDisabled, auth.ErrBusy, auth.ErrWrong, auth.ErrPasswordTooLong,
	ErrNoMember, ErrRemoved, ErrNotStarted, ErrLagging, ErrTooManyLearners, ErrNotLearner,
	ErrNoNode, ErrAlive, ErrStillMember, ErrNoConsent, ErrTwoClusters, cluster.ErrClearText,
	ErrNoCandidate, members.ErrNoSuccessor, replica.ErrEmpty,
	ErrTooManySnapshots, ErrRestoring, ErrNoSpace, tables.ErrBusy, tables.ErrRestoring,
}

func isRejection(err error) bool {
	return wrapsType[*kernel.Error](err) ||
		wrapsType[*request.RejectedError](err) ||
		wrapsType[*auth.Error](err) ||
		wrapsType[*backup.RequestError](err) ||
		wrapsType[*keystore.RequestError](err) ||
		firstWrapped(err, temporary) != nil ||
		firstWrapped(err, rejections) != nil
}

func wrapsType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// firstWrapped returns the first of the sentinel errors that err wraps, or nil.
func firstWrapped(err error, sentinels []error) error {
	for _, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			return sentinel
		}
	}
	return nil
}

// ErrUnknown means that an operation was proposed, but not confirmed. Its error may also wrap one of the errors below
// as the cause, so check [OutcomeOf] first.
var ErrUnknown = replica.ErrUnknown

// Temporary errors. The operation may succeed if it is retried, possibly on another member.
var (
	ErrNoLeader = replica.ErrNoLeader // the cluster has no leader
	ErrBusy     = replica.ErrBusy     // a queue is full
	ErrStopped  = replica.ErrStopped  // this member is stopping
	ErrNotReady = replica.ErrNotReady // this member has not caught up since it started
	ErrTimeout  = replica.ErrTimeout  // the leader did not confirm a read in time
)

var temporary = []error{ErrNoLeader, ErrBusy, ErrStopped, ErrNotReady, ErrTimeout}

// Temporary returns the temporary sentinel error that err wraps. It returns nil if there is none, or if the outcome is
// unknown.
func Temporary(err error) error {
	if OutcomeOf(err) != Rejected {
		return nil
	}
	return firstWrapped(err, temporary)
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
