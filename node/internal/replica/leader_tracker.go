package replica

import (
	"sync"
	"time"

	"holdfast/node/internal/members"

	"github.com/hashicorp/raft"
)

// leaderTracker records which member is the leader, and notifies the components that wait for a change.
type leaderTracker struct {
	gate     *servingGate
	self     uint64
	raft     *raftHandle
	counters *counters
	journal  members.Journal

	mu      sync.Mutex
	changed chan struct{} // closed and replaced on every leader change
	since   time.Time     // time of the last leader change
	last    leaderTerm    // most recently observed leader
}

type leaderTerm struct {
	id   raft.ServerID
	term uint64
}

// recordIfNew records a leader, and reports whether it or its term differs from the one recorded last. A restarted
// raft instance reports the same leader again.
func (l *leaderTracker) recordIfNew(seen leaderTerm) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if seen.id == "" || seen == l.last {
		return false
	}
	l.last = seen
	return true
}

// nextChange returns a channel that is closed on the next leader change.
func (l *leaderTracker) nextChange() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// lastChange returns the time of the last leader change, or the zero time if there has never been a leader.
func (l *leaderTracker) lastChange() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.since
}

// noteChange wakes all goroutines waiting for a leader change.
func (l *leaderTracker) noteChange() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Now()
	close(l.changed)
	l.changed = make(chan struct{})
}

// addr returns the address of the leader, or "" if there is none, and whether that is this member.
func (l *leaderTracker) addr() (addr string, isSelf bool) {
	leaderAddr, id := l.raft.Load().LeaderWithID()
	return string(leaderAddr), members.MemberID(id) == l.self
}

// track records leader changes.
func (l *leaderTracker) track(rf *raftInstance, observations <-chan raft.Observation) {
	for {
		select {
		case observation := <-observations:
			leader := observation.Data.(raft.LeaderObservation)
			current := leaderTerm{id: leader.LeaderID, term: rf.CurrentTerm()}
			if l.recordIfNew(current) {
				l.counters.leaderChanges.Add(1)
				l.journal.ObserveLeader(members.MemberID(leader.LeaderID), rf.CurrentTerm())
			}
			l.noteChange()
			l.gate.noteProgress()
		case <-rf.stopping:
			return
		}
	}
}
