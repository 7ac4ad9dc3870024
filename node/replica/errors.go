package replica

import "errors"

// Errors of requests. Each of them means that nothing was done and nothing will be done, so the
// request may be sent again.
var (
	// ErrNoLeader says that no leader is known, or that the member that was asked is no longer the
	// leader. Nothing was proposed.
	ErrNoLeader = errors.New("no leader: the request was not processed")
	// ErrBusy says that a queue is full. Nothing was proposed.
	ErrBusy = errors.New("too many requests in progress: the request was not processed")
	// ErrStopped says that this member is stopping. Nothing was proposed.
	ErrStopped = errors.New("member is stopping: the request was not processed")
	// ErrNotReady says that this member does not serve clients yet, see checkServing. Its state may
	// be older than what it has served before.
	ErrNotReady = errors.New("member has not caught up with the leader since startup")
	// ErrUnreadable says that the leader cannot read the command, perhaps because it runs an older version.
	// Nothing was proposed.
	ErrUnreadable = errors.New("the leader cannot decode the command: the request was not processed; upgrade all members to the same version")
	// ErrForbidden says that the caller lacks permission for a watch or a privileged command.
	ErrForbidden = errors.New("insufficient credentials")
	// ErrTimeout says that a read could not be confirmed in time.
	ErrTimeout = errors.New("request timed out")
)

// ErrUnknown says that a write may have been applied, or may be applied later. The leader lost its
// leadership while the entry was inflight, the log failed, the connection to the leader broke, or
// the time ran out. The write must never be repeated on behalf of the caller.
var ErrUnknown = errors.New("request timed out, outcome unknown")
