package replica

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// leadership is this member's time as the leader of one term, with the clock session that
// it opened.
type leadership struct {
	raft     logAppender
	session  kernel.ClockSession
	sealedAt time.Time // when the session's opening entry was encoded; elapsed time is measured from here with the monotonic clock
}

// logAppender appends entries to the log of a leader.
type logAppender interface {
	// ApplyLog gives raft an entry. It returns as soon as raft has queued it, with an error
	// in the future if that took longer than the timeout. A timeout of 0 stands for none.
	ApplyLog(entry raft.Log, timeout time.Duration) raft.ApplyFuture
	// await waits until the future is done, or raft has stopped.
	await(raft.Future) error
}

// sessionManager runs the duties of a leader: clock sessions, key expiry and the supervision of restores.
type sessionManager struct {
	cfg      *Config
	state    *state
	batcher  *batcher
	restores *restoreSupervisor
	ended    chan struct{}  // signals that another clock session must be opened
	opening  sync.WaitGroup // waits for opening entries
}

// reopen makes a leader open another clock session. It has no effect on other members.
func (m *sessionManager) reopen() { wait.Signal(m.ended) }

// run opens a clock session whenever this member becomes the leader, and expires keys
// while it is.
func (m *sessionManager) run(rf *raftInstance, notify <-chan bool) {
	defer m.opening.Wait()
	tick := time.NewTicker(m.cfg.Tick)
	defer tick.Stop()
	tick.Stop() // only a leader expires keys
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
			// A second opening of the same session would only make cluster time late. The session in the state may be that
			// of an earlier leader: it is not replaced if a restore came before the opening of this one.
			if rf.State() == raft.Leader && m.batcher.session() != m.nextSession(rf) {
				m.openSession(rf)
			}
		case <-tick.C:
			if rf.State() == raft.Leader && !m.batcher.isLeading() {
				// The opening entry failed, although this member is still the leader.
				m.openSession(rf)
			}
			if m.state.hasTTLs.Load() {
				m.batcher.expire()
			}
			m.restores.supervise()
		case <-rf.stopping:
			m.batcher.setLeadership(nil)
			return
		}
	}
}

// nextSession returns the clock session that a leader has to open now.
func (m *sessionManager) nextSession(rf *raftInstance) kernel.ClockSession {
	return kernel.ClockSession{Term: rf.CurrentTerm(), ArchiveRestores: m.state.clockSession().ArchiveRestores}
}

// openSession proposes the entry that opens a clock session. Batches can be proposed as soon as
// raft has taken it: they come after it in the log.
func (m *sessionManager) openSession(rf *raftInstance) {
	l := &leadership{raft: rf, session: m.nextSession(rf)}
	l.sealedAt = time.Now()
	if rf.LastIndex() > rf.CommitIndex()+1 { // raft's own first entry of the term is one
		m.cfg.notifyReached(ProbeUncommittedTail)
	}
	entry := kernel.AppendOpening(nil, l.session, l.sealedAt.UnixNano())
	// No timeout: raft's main loop takes the entry in any role.
	f := rf.ApplyLog(raft.Log{Data: entry}, 0)
	m.batcher.setLeadership(l)
	m.opening.Go(func() {
		err := rf.await(f)
		if err == nil {
			// This member may have lost and regained the leadership between reading the term
			// and the append. Then the session names the wrong term.
			done, ok := f.Response().(*appliedEntry)
			if ok && done.term == l.session.Term {
				if m.state.clockSession() != l.session {
					m.reopen() // a restore was applied between reading its count and the append
				}
				return
			}
		}
		// If this member is still the leader, the next tick opens another session.
		m.batcher.endLeadership(l)
	})
}
