package replica

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// leaderInfo is what this member knows about the cluster's leader.
type leaderInfo struct {
	mu      sync.Mutex
	changed chan struct{} // closed and replaced at every change
	since   time.Time     // when the current leader was first seen, or the last one lost
	last    leaderTerm    // the last leader that was seen
	wg      sync.WaitGroup
}

// leaderTerm is a leader and its term.
type leaderTerm struct {
	id   raft.ServerID
	term uint64
}

// isNew reports whether a leader differs from the last one seen, and remembers it. After a restart
// of raft the same leader is found again.
func (l *leaderInfo) isNew(seen leaderTerm) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if seen.id == "" || seen == l.last {
		return false
	}
	l.last = seen
	return true
}

// nextChange returns a channel that is closed at the next change of leader.
func (l *leaderInfo) nextChange() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// lastChange returns when this member last found or lost a leader, zero if it never had one.
func (l *leaderInfo) lastChange() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.since
}

// noteChange wakes everybody who waits for a change of leader.
func (l *leaderInfo) noteChange() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = time.Now()
	close(l.changed)
	l.changed = make(chan struct{})
}

// otherLeader returns the address of the leader, or "" if there is none or it is this member.
func (r *Replica) otherLeader() string {
	addr, id := r.currentRaft().LeaderWithID()
	if memberID(id) == r.cfg.ID {
		return ""
	}
	return string(addr)
}

// trackLeader notes changes of leader, and keeps this member connected to the leader.
func (r *Replica) trackLeader(rf *raftInstance, seen <-chan raft.Observation) {
	defer r.leaderInfo.wg.Done()
	check := time.NewTicker(time.Second)
	defer check.Stop()
	for {
		select {
		case <-check.C:
			r.forwarder.keepConnected()
		case o := <-seen:
			leader := o.Data.(raft.LeaderObservation)
			if r.leaderInfo.isNew(leaderTerm{leader.LeaderID, rf.CurrentTerm()}) {
				r.counters.leaderChanges.Add(1)
			}
			r.leaderInfo.noteChange()
			r.forwarder.setLeader(string(leader.LeaderAddr))
			r.forwarder.keepConnected()
		case <-rf.stopping:
			return
		case <-r.stop:
			return
		}
	}
}
