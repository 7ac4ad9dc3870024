package replica

import (
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
)

// leadership represents this member's tenure as the leader of one term, and its clock session.
type leadership struct {
	raft    logAppender
	session kernel.ClockSession
	// When the session's opening entry was encoded; elapsed time is measured from here with the monotonic clock.
	sealedAt time.Time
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
	cfg       *Config
	state     *state
	batcher   *batcher
	restores  *restoreSupervisor
	transport *raftrpc.Transport
	ended     chan struct{}  // signals that another clock session must be opened
	opening   sync.WaitGroup // goroutines waiting for a session's opening entry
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

	stalledInTerm := false // stays set after the disk recovers, until leadership changes
	for {
		select {
		case isLeader := <-notify:
			stalledInTerm = false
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
			leading := rf.State() == raft.Leader && !stalledInTerm
			if leading && m.batcher.session() != m.nextSession(rf) {
				m.openSession(rf)
			}
		case <-tick.C:
			if stalledInTerm || rf.timing.Stalled() {
				stalledInTerm = true
				m.resign(rf)
				continue
			}
			if rf.State() == raft.Leader && !m.batcher.isLeading() {
				// The opening entry failed, although this member is still the leader.
				m.openSession(rf)
			}
			if m.state.hasTTLs.Load() || m.state.compactionDue() {
				m.batcher.expire()
			}
			m.restores.supervise()
		case <-rf.stopping:
			m.batcher.setLeadership(nil)
			return
		}
	}
}

// resign ends the term of a leader whose disk has stalled. It rejects new commands immediately, and starts an election
// once raft can continue. Clients cannot renew their leases during a stall, and a new clock session keeps that time
// from counting against them. Otherwise a sole voter, which never loses its quorum, would expire them all.
func (m *sessionManager) resign(rf *raftInstance) {
	m.batcher.setLeadership(nil)
	if rf.timing.Stalled() {
		return
	}
	if err := m.transport.StartElection(func() bool { return rf.State() == raft.Leader }); err != nil {
		m.cfg.Log.WarnRecurring("cannot step down after a disk stall", err) // the next tick tries again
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
	l := &leadership{raft: rf, session: m.nextSession(rf)}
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
