package replica

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/logs"
	"holdfast/node/members"
)

// servingGate decides whether this member serves its clients itself.
type servingGate struct {
	state  *state
	raft   *raftHandle
	logger *logs.Logger

	serving atomic.Bool // see checkServing
	retired atomic.Bool // it will not serve again: see StopServing
	// catchUpTo is the end of the log when this member started or raft was restarted. Clients may have seen the effects
	// of all entries up to there, so this member serves only after it has applied them again.
	catchUpTo atomic.Pointer[members.LogPosition]
	conflict  atomic.Pointer[logConflict] // set while the log rejects the leader's entries
	proxied   proxiedResponses
}

func newServingGate(s *state, rf *raftHandle, logEnd members.LogPosition, log *logs.Logger) *servingGate {
	g := &servingGate{state: s, raft: rf, logger: log}
	g.catchUpTo.Store(&logEnd)
	g.proxied.count.Store(1) // requests may have been proxied before the restart
	return g
}

// currentConflict implements [health.Env.Conflict].
func (g *servingGate) currentConflict() (since time.Time, err error) {
	if c := g.conflict.Load(); c != nil {
		return c.since, c.error
	}
	return since, nil
}

// checkServing returns nil once this member serves clients. It begins to serve when it has applied
// an entry of the current leader's term, and the log up to catchUpTo. From then on it serves, also
// without a leader, until raft is restarted, the log has a conflict, or the member is about to leave.
//
// The cluster must be set up before, too, so that a client's first write gets the same index as in
// etcd.
func (g *servingGate) checkServing() error {
	select {
	case <-g.state.stop:
		return ErrStopped
	default:
	}
	select {
	case <-g.state.removed: // it may have confirmed writes that it has not applied, see forwarder.propose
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
	// Setting up a cluster ends with the cluster version.
	if g.state.lastCommandTerm.Load() != rf.CurrentTerm() || g.state.view().ClusterVersion == "" {
		return ErrNotReady
	}
	g.startServing()
	if g.conflict.Load() != nil || g.retired.Load() { // set since the check above
		g.serving.Store(false)
		return ErrNotReady
	}
	return nil
}

// caughtUp reports whether this member has applied the log up to catchUpTo. An entry of a later
// term comes after that one. In the same term the index decides: a replay of the log begins with
// old entries of that term.
func (g *servingGate) caughtUp() bool {
	applied := members.LogPosition{Term: g.state.lastCommandTerm.Load(), Index: g.state.appliedIndex.Load()}
	return !applied.Before(*g.catchUpTo.Load())
}

// logConflict is why the log refuses what a leader sends, and since when.
type logConflict struct {
	error
	since time.Time
}

// noteConflict notes that the log refuses to delete committed entries for a leader or, with nil,
// that it accepts a leader's entries again. Until then this member does not serve clients: its
// leader belongs to another cluster, or has lost entries. The member does not stop, or any foreign
// member could stop it.
func (g *servingGate) noteConflict(err error) {
	if err == nil {
		if g.conflict.Load() != nil {
			g.conflict.Store(nil)
		}
		return
	}
	err = fmt.Errorf("%w; nothing was deleted; stop the leader, which may be running from an old copy of its data directory; see docs/troubleshooting.md", err)
	since := time.Now()
	if before := g.conflict.Load(); before != nil {
		since = before.since
	}
	g.conflict.Store(&logConflict{err, since})
	g.serving.Store(false)
	g.logger.WarnRecurring("not ready", err)
}

// proxiedResponses counts the answers that other members have given to clients of this one before it
// served them itself. What a client reads from a member must never go back in time, so this
// member's own state must not be older than those answers:
//
//   - An answer that is given before this member serves is counted. The first local read after that
//     makes a linearizable read first, which is as new as any answer before it. A member that starts
//     does the same, because it does not know what was answered for it before.
//   - If an answer arrives after this member has begun to serve, it is given to the client only
//     after a linearizable read here.
//
// mu makes sure that each answer is handled in exactly one of the two ways.
type proxiedResponses struct {
	mu      sync.Mutex
	serving chan struct{} // closed when this member begins to serve; nil if nobody waits for it
	count   atomic.Uint64 // 0: the local state is as new as all of them
}

// Ready reports whether this member serves its clients itself.
func (g *servingGate) Ready() bool { return g.serving.Load() || g.checkServing() == nil }

// startServing ends the time in which other members answer for this one.
func (g *servingGate) startServing() {
	p := &g.proxied
	p.mu.Lock()
	defer p.mu.Unlock()
	g.serving.Store(true)
	if p.serving != nil {
		close(p.serving)
		p.serving = nil
	}
}

// StopServing lets other members answer the clients of this one, which is about to leave the cluster.
// Requests that have begun are completed.
func (g *servingGate) StopServing() {
	g.retired.Store(true)
	g.serving.Store(false)
}

// WaitReady waits until this member serves its clients itself, but no longer than timeout. It reports
// whether it does.
func (g *servingGate) WaitReady(timeout time.Duration) bool {
	p := &g.proxied
	p.mu.Lock()
	if p.serving == nil {
		p.serving = make(chan struct{})
	}
	serving := p.serving
	p.mu.Unlock()
	if g.Ready() {
		return true
	}
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-serving:
	case <-t.C:
	case <-g.state.stop:
	}
	return g.Ready()
}
