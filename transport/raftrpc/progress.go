package raftrpc

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Progress is what a leader knows about a follower from its answers.
type Progress struct {
	Term uint64 // in which the follower last accepted this server as the leader
	// Addr is where it did so. A process at another address has a progress of its own.
	Addr raft.ServerAddress
	// Match is the last log index that the follower has acknowledged in that term.
	Match uint64
	// Responded is when the last request began that the follower has accepted. It is zero if a request
	// has failed since.
	Responded time.Time
	// Heard is the same, whether or not a request has failed since. CaughtUp is when the last request began
	// with which the follower has everything that was committed then.
	Heard, CaughtUp time.Time
}

// Progress returns what a follower has acknowledged. It is zero if the follower has never accepted
// this server as the leader.
func (p *progressTable) Progress(id raft.ServerID) Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := p.peers[id]; last != nil {
		return *last
	}
	return Progress{}
}

// progressTable holds the data of Progress.
type progressTable struct {
	mu    sync.Mutex
	peers map[raft.ServerID]*Progress
}

// record notes that a peer at addr has accepted r, which was sent at the given time.
func (p *progressTable) record(id raft.ServerID, addr raft.ServerAddress, r *raft.AppendEntriesRequest, began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.peers[id]
	switch {
	case last == nil:
		if len(p.peers) >= MaxProgress || p.peers == nil {
			p.peers = map[raft.ServerID]*Progress{} // some may have been removed from the cluster
		}
		last = &Progress{Term: r.Term, Addr: addr}
		p.peers[id] = last
	case r.Term < last.Term:
		return
	case r.Term > last.Term || addr != last.Addr:
		*last = Progress{Term: r.Term, Addr: addr}
	}
	last.Match = max(last.Match, matchIndex(r)) // 0 for a heartbeat
	if began.After(last.Responded) {
		last.Responded = began
	}
	if began.After(last.Heard) {
		last.Heard = began
	}
	if committed := r.LeaderCommitIndex; committed > 0 && matchIndex(r) >= committed && began.After(last.CaughtUp) { // 0 in a heartbeat
		last.CaughtUp = began
	}
}

// fail notes that a request to a peer failed.
func (p *progressTable) fail(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := p.peers[id]; last != nil {
		last.Responded = time.Time{}
	}
}
