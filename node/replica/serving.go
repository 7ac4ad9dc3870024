package replica

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/logs"
	"holdfast/node/members"
)

// servingGate decides whether this member serves client requests locally.
type servingGate struct {
	state  *state
	raft   *raftHandle
	logger *logs.Logger

	serving atomic.Bool // see checkServing
	retired atomic.Bool // set permanently by StopServing
	// catchUpTo is the end of the log at startup or at the last raft restart. Clients may have observed any entry up to
	// this position, so the member must reapply them all before it serves requests.
	catchUpTo atomic.Pointer[members.LogPosition]
	conflict  atomic.Pointer[logConflict] // set while the log rejects the leader's entries
	// synced is set after the first linearizable read since startup. Until then the applied state may be arbitrarily
	// old, for example on a new member that has not yet applied the entry that enables authentication.
	synced atomic.Bool

	mu      sync.Mutex
	started chan struct{} // closed when this member starts serving; nil if there are no waiters
}

func newServingGate(s *state, rf *raftHandle, logEnd members.LogPosition, log *logs.Logger) *servingGate {
	g := &servingGate{state: s, raft: rf, logger: log}
	g.catchUpTo.Store(&logEnd)
	return g
}

// currentConflict implements [health.Env.Conflict].
func (g *servingGate) currentConflict() (since time.Time, err error) {
	if c := g.conflict.Load(); c != nil {
		return c.since, c.error
	}
	return since, nil
}

// checkServing returns nil if this member is serving clients. It starts serving once it has applied
// the log up to catchUpTo and an entry of the current term. It then keeps serving, even without a
// leader, until raft restarts, a log conflict occurs, or the member prepares to leave.
//
// The cluster must also be initialized, so that a client's first write gets the same index as in
// etcd.
func (g *servingGate) checkServing() error {
	select {
	case <-g.state.stop:
		return ErrStopped
	default:
	}
	select {
	case <-g.state.removed: // acknowledged writes may be unapplied; see forwarder.propose
		return errStoppedByRemoval
	default:
	}
	if g.serving.Load() {
		return nil
	}
	if conflict := g.conflict.Load(); conflict != nil {
		return fmt.Errorf("%w: %w", ErrNotReady, conflict.error)
	}
	if g.retired.Load() {
		return ErrNotReady
	}
	rf := g.raft.Load()
	if _, id := rf.LeaderWithID(); id == "" || !g.caughtUp() {
		return ErrNotReady
	}
	// Setting the cluster version is the last step of initialization.
	if g.state.lastCommandTerm.Load() != rf.CurrentTerm() || g.state.view().ClusterVersion == "" {
		return ErrNotReady
	}
	g.startServing()
	if g.conflict.Load() != nil || g.retired.Load() { // set concurrently since the checks above
		g.serving.Store(false)
		return ErrNotReady
	}
	return nil
}

// caughtUp reports whether this member has applied the log up to catchUpTo. Comparing terms is not enough, because log
// replay starts with older entries of the same term.
func (g *servingGate) caughtUp() bool {
	applied := members.LogPosition{Term: g.state.lastCommandTerm.Load(), Index: g.state.appliedIndex.Load()}
	return !applied.Before(*g.catchUpTo.Load())
}

// logConflict records the cause and start time of a conflict between the local log and the leader's.
type logConflict struct {
	error
	since time.Time
}

// noteConflict records that the leader tried to delete committed entries, or clears the conflict if err is nil. During
// a conflict the member does not serve clients, because the leader belongs to another cluster or has lost entries. It
// keeps running, so that a foreign peer cannot force it to exit.
func (g *servingGate) noteConflict(err error) {
	if err == nil {
		if g.conflict.Load() != nil {
			g.conflict.Store(nil)
		}
		return
	}
	err = fmt.Errorf("%w; nothing was deleted; stop the leader, which may be running from an old copy of its data directory; see docs/troubleshooting.md",
		err)
	since := time.Now()
	if before := g.conflict.Load(); before != nil {
		since = before.since
	}
	g.conflict.Store(&logConflict{error: err, since: since})
	g.serving.Store(false)
	g.logger.WarnRecurring("not ready", err)
}

// Ready reports whether this member serves client requests locally.
func (g *servingGate) Ready() bool { return g.serving.Load() || g.checkServing() == nil }

// CatchingUp reports whether this member does not serve clients yet, but may do so later. It returns false for a member
// that is leaving, removed or stopped.
func (g *servingGate) CatchingUp() bool {
	return !g.serving.Load() && !g.retired.Load() && errors.Is(g.checkServing(), ErrNotReady)
}

// startServing opens the gate and wakes the callers of WaitReady.
func (g *servingGate) startServing() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.serving.Store(true)
	if g.started != nil {
		close(g.started)
		g.started = nil
	}
}

// StopServing rejects further client requests, because this member is about to leave the cluster. Requests in
// progress are completed.
func (g *servingGate) StopServing() {
	g.retired.Store(true)
	g.serving.Store(false)
}

// WaitReady waits up to timeout for this member to become ready, and reports whether it is.
func (g *servingGate) WaitReady(timeout time.Duration) bool {
	g.mu.Lock()
	if g.started == nil {
		g.started = make(chan struct{})
	}
	started := g.started
	g.mu.Unlock()
	if g.Ready() {
		return true
	}
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-started:
	case <-t.C:
	case <-g.state.stop:
	}
	return g.Ready()
}
