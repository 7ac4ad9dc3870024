package replica

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/node/members"
)

// leaderTracker records the changes of the cluster's leader.
type leaderTracker struct {
	self     uint64
	raft     *raftHandle
	counters *counters

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at every change
	since   time.Time     // when the current leader was first seen, or the last one lost
	last    leaderTerm    // the last leader that was seen
}

// leaderTerm is a leader and its term.
type leaderTerm struct {
	id   raft.ServerID
	term uint64
}

// isNew reports whether a leader differs from the last one seen, and remembers it. After a restart
// of raft the same leader is found again.
func (l *leaderTracker) isNew(seen leaderTerm) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if seen.id == "" || seen == l.last {
		return false
	}
	l.last = seen
	return true
}

// nextChange returns a channel that is closed at the next change of leader.
func (l *leaderTracker) nextChange() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// lastChange returns when this member last found or lost a leader, zero if it never had one.
func (l *leaderTracker) lastChange() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.since
}

// noteChange wakes everybody who waits for a change of leader.
func (l *leaderTracker) noteChange() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Now()
	close(l.changed)
	l.changed = make(chan struct{})
}

// otherLeader returns the address of the leader, or "" if there is none or it is this member.
func (l *leaderTracker) otherLeader() string {
	addr, id := l.raft.Load().LeaderWithID()
	if members.MemberID(id) == l.self {
		return ""
	}
	return string(addr)
}

// track notes changes of leader, and keeps this member connected to the leader.
func (l *leaderTracker) track(rf *raftInstance, seen <-chan raft.Observation, f *forwarder) {
	check := time.NewTicker(time.Second)
	defer check.Stop()
	for {
		select {
		case <-check.C:
			f.keepConnected()
		case o := <-seen:
			leader := o.Data.(raft.LeaderObservation)
			if l.isNew(leaderTerm{leader.LeaderID, rf.CurrentTerm()}) {
				l.counters.leaderChanges.Add(1)
			}
			l.noteChange()
			f.setLeader(string(leader.LeaderAddr))
			f.keepConnected()
		case <-rf.stopping:
			return
		}
	}
}
