package raftrpc

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Progress is the leader's view of a follower's replication progress.
type Progress struct {
	Term uint64 // the last term in which the follower accepted this server as leader
	// Addr is the follower's address. Progress is reset when the address changes.
	Addr raft.ServerAddress
	// Match is the last log index that the follower has acknowledged in that term.
	Match uint64
	// Responded is the start time of the last request that the follower accepted. It is zero if a request has failed
	// since.
	Responded time.Time
	// Number is the number of that request, or 0; see [Transport.LastRequestNumber].
	Number uint64
	// Heard is like Responded, but is not cleared by failures. CaughtUp is the start time of the last request that
	// brought the follower up to the commit index.
	Heard, CaughtUp time.Time
}

// get implements [Transport.Progress].
func (p *progressTable) get(id raft.ServerID) Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := p.peers[id]; last != nil {
		return *last
	}
	return Progress{}
}

// progressTable tracks the Progress of each follower.
type progressTable struct {
	mu    sync.Mutex
	peers map[raft.ServerID]*Progress
}

// record updates the progress of the peer at addr after it accepted r, which has the given number and start time.
func (p *progressTable) record(
	id raft.ServerID, addr raft.ServerAddress, r *raft.AppendEntriesRequest, number uint64, began time.Time,
) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.peers[id]
	switch {
	case last == nil:
		if len(p.peers) >= MaxProgress || p.peers == nil {
			p.peers = map[raft.ServerID]*Progress{} // reset, because some peers may have left the cluster
		}
		last = &Progress{Term: r.Term, Addr: addr}
		p.peers[id] = last
	case r.Term < last.Term:
		return
	case r.Term > last.Term || addr != last.Addr:
		*last = Progress{Term: r.Term, Addr: addr}
	}
	last.Match = max(last.Match, matchIndex(r)) // 0 for a heartbeat
	last.Number = max(last.Number, number)
	if began.After(last.Responded) {
		last.Responded = began
	}
	if began.After(last.Heard) {
		last.Heard = began
	}
	committed := r.LeaderCommitIndex // 0 in a heartbeat
	caughtUp := committed > 0 && matchIndex(r) >= committed
	if caughtUp && began.After(last.CaughtUp) {
		last.CaughtUp = began
	}
}

// fail records that a request to a peer failed.
func (p *progressTable) fail(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := p.peers[id]; last != nil {
		last.Responded = time.Time{}
		last.Number = 0
	}
}
