package replica

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
	"holdfast/node/internal/members"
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
	changed chan struct{} // closed when checkServing may have a different result; nil if there are no waiters
}

func newServingGate(s *state, rf *raftHandle, logEnd members.LogPosition, log *logs.Logger) *servingGate {
	g := &servingGate{state: s, raft: rf, logger: log}
	g.catchUpTo.Store(&logEnd)
	return g
}

// currentConflict returns the start time and cause of a log conflict. The error is nil if there is none.
func (g *servingGate) currentConflict() (since time.Time, err error) {
	if c := g.conflict.Load(); c != nil {
		return c.since, c.error
	}
	return since, nil
}

// checkServing returns nil if this member is serving clients. It starts serving once it has applied
// the log up to catchUpTo and an entry of the current term. It then keeps serving, even without a
// leader, until raft restarts, a log conflict occurs, or the member prepares to leave. It pauses while it has dropped its
// data for a snapshot.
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
	case <-g.state.removed: // acknowledged changes may be unapplied; see Replica.awaitResult
		return errStoppedByRemoval
	default:
	}
	if g.state.dropped.Load() {
		return errDropped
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

// isOpen reports whether this member has started to serve clients, and has its data.
func (g *servingGate) isOpen() bool { return g.serving.Load() && !g.state.dropped.Load() }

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
			g.noteProgress()
		}
		return
	}
	err = fmt.Errorf("%w; nothing was deleted; stop the leader, which may be running from an old copy of its data directory; see docs/guides/troubleshooting.md",
		err)
	since := time.Now()
	if before := g.conflict.Load(); before != nil {
		since = before.since
	}
	g.conflict.Store(&logConflict{error: err, since: since})
	g.serving.Store(false)
	g.logger.WarnRecurring("not ready", err)
}

// startServing opens the gate and wakes the callers of WaitReady.
func (g *servingGate) startServing() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.serving.Store(true)
	g.wakeLocked()
}

// noteProgress is called after every event that may allow a member to start serving.
func (g *servingGate) noteProgress() {
	if !g.serving.Load() {
		g.wake()
	}
}

// wake makes the callers of WaitReady check again.
func (g *servingGate) wake() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wakeLocked()
}

func (g *servingGate) wakeLocked() {
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

// nextChange returns a channel that is closed when checkServing may have a different result.
func (g *servingGate) nextChange() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	return g.changed
}
