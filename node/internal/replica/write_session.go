package replica

import (
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"

	"github.com/hashicorp/raft"
)

// leadership represents this member's tenure as the leader of one term, and its clock session.
type leadership struct {
	raft    logAppender
	session kernel.ClockSession
	// When the session's opening entry was encoded; elapsed time is measured from here with the monotonic clock.
	sealedAt time.Time
	// timing measures the leader's disk, and overdueBefore is its OverdueTime at sealedAt.
	timing        *timing.Monitor
	overdueBefore time.Duration
}

// elapsed returns the cluster time since the session was opened. It omits the time in which the leader's disk was overdue,
// because clients could not renew their leases then.
func (l *leadership) elapsed(now time.Time) clustertime.Time {
	overdue := l.timing.OverdueTime() - l.overdueBefore
	return clustertime.Time(max(now.Sub(l.sealedAt)-overdue, 0))
}

// logAppender appends entries to the log of a leader.
type logAppender interface {
	// ApplyLog submits an entry to raft, and returns once it is queued. The future fails if queuing exceeds the
	// timeout. Zero means no timeout.
	ApplyLog(entry raft.Log, timeout time.Duration) raft.ApplyFuture
	// Await waits until the future is done, or raft has stopped.
	Await(raft.Future) error
}

// sessionManager performs the leader's background work: clock sessions, key expiry and restore supervision.
type sessionManager struct {
	cfg      *Config
	state    *state
	batcher  *batcher
	restores *restoreSupervisor
	ended    chan struct{}  // signals that another clock session must be opened
	opening  sync.WaitGroup // goroutines waiting for a session's opening entry
}

// reopen makes a leader open a new clock session. It has no effect on a follower.
func (m *sessionManager) reopen() { wait.Signal(m.ended) }

// run opens a clock session whenever this member becomes the leader, and expires keys while it remains the leader.
func (m *sessionManager) run(rf *raftInstance, notify <-chan bool) {
	defer m.opening.Wait()
	// Only a leader expires keys, so the ticker starts out paused, and runs only while this member leads.
	tick := time.NewTicker(m.cfg.Tick)
	tick.Stop()
	defer tick.Stop() // it may be running again by then

	for {
		select {
		case isLeader := <-notify:
			if isLeader {
				tick.Reset(m.cfg.Tick)
				m.openSession(rf)
			} else {
				tick.Stop()
				m.batcher.setLeadership(nil)
			}
		case <-m.ended:
			// Reopen only if the session would change, because reopening delays cluster time. Compare with the
			// batcher's session: after a restore, the state may still have an earlier leader's session.
			if rf.State() == raft.Leader && m.batcher.session() != m.nextSession(rf) {
				m.openSession(rf)
			}
		case <-tick.C:
			if rf.State() == raft.Leader && !m.batcher.isLeading() {
				// The opening entry failed, although this member is still the leader.
				m.openSession(rf)
			}
			// raft v1.8.0 ignores a new voter's acknowledgment of its promotion if it arrives very early. Any later entry then
			// commits the promotion.
			needsEntry := rf.LastIndex() > rf.CommitIndex() && !m.batcher.hasInflight()
			if m.state.hasTTLs.Load() || m.state.compactionDue() || needsEntry {
				m.batcher.expire()
			}
			m.restores.supervise()
		case <-rf.stopping:
			m.batcher.setLeadership(nil)
			return
		}
	}
}

// nextSession returns the clock session that the leader should open.
func (m *sessionManager) nextSession(rf *raftInstance) kernel.ClockSession {
	return kernel.ClockSession{Term: rf.CurrentTerm(), ArchiveRestores: m.state.clockSession().ArchiveRestores}
}

// openSession proposes the entry that opens a clock session. Batches can be proposed as soon as raft accepts the entry,
// because they follow it in the log.
func (m *sessionManager) openSession(rf *raftInstance) {
	// Pause, because ApplyLog can block. A command sealed in the old session during that time would expire early.
	resume := m.batcher.pause()
	defer resume()
	l := &leadership{raft: rf, session: m.nextSession(rf), timing: rf.timing, overdueBefore: rf.timing.OverdueTime()}
	l.sealedAt = time.Now()
	if rf.LastIndex() > rf.CommitIndex()+1 { // +1 for the no-op entry that raft appends in each term
		m.cfg.notifyReached(ProbeUncommittedTail)
	}
	entry := kernel.AppendOpening(nil, l.session, l.sealedAt.UnixNano())
	// No timeout is needed, because raft's main loop receives the entry in any role.
	f := rf.ApplyLog(raft.Log{Data: entry}, 0)
	m.batcher.setLeadership(l)
	m.opening.Go(func() { m.awaitOpening(l, f) })
}

// awaitOpening waits for the entry that opens the session of l, and ends that leadership if the entry fails. If this
// member is still the leader, the next tick then opens another session.
func (m *sessionManager) awaitOpening(l *leadership, f raft.ApplyFuture) {
	if err := l.raft.Await(f); err != nil {
		m.batcher.endLeadership(l)
		return
	}
	// If leadership was lost and regained between reading the term and the append, the session has the wrong term.
	entry, ok := f.Response().(*appliedEntry)
	if !ok || entry.term != l.session.Term {
		m.batcher.endLeadership(l)
		return
	}
	if m.state.clockSession() != l.session {
		m.reopen() // a restore was applied between nextSession and the append
	}
}
