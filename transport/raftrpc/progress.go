package raftrpc

import (
	"fmt"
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
	// withheld holds the window of each pipeline whose oldest request waits only for the leader's own sync.
	withheld map[raft.ServerID][]*sentAppend
}

// setWithheld records a peer's window, whose elements must not change until the next call. nil ends the wait.
func (p *progressTable) setWithheld(id raft.ServerID, window []*sentAppend) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if window == nil {
		delete(p.withheld, id)
		return
	}
	if p.withheld == nil {
		p.withheld = map[raft.ServerID][]*sentAppend{}
	}
	p.withheld[id] = window
}

// ahead implements [Transport.Ahead].
func (p *progressTable) ahead(id raft.ServerID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	window, progress := p.withheld[id], p.peers[id]
	if window == nil || progress == nil {
		return 0
	}
	synced := window[0].call.Ended()
	ahead := progress.Heard.Sub(synced)
	for _, later := range window[1:] {
		select {
		case <-later.call.Done():
		default:
			ahead = min(ahead, later.sentAt.Sub(synced))
		}
	}
	return max(ahead, 0)
}

// record updates the progress of the peer at addr after it accepted req, which has the given number and start time.
// Responses can arrive out of order, so for the same term and address no field moves backward.
func (p *progressTable) record(
	id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, number uint64, began time.Time,
) {
	p.mu.Lock()
	defer p.mu.Unlock()
	progress := p.peers[id]
	if progress == nil {
		progress = &Progress{Term: req.Term, Addr: addr}
		p.add(id, progress)
	}
	if req.Term < progress.Term {
		return // a late response from an earlier term
	}
	if req.Term > progress.Term || addr != progress.Addr {
		// What the peer acknowledged in another term or at another address may no longer hold.
		*progress = Progress{Term: req.Term, Addr: addr}
	}

	match := matchIndex(req) // 0 for a heartbeat
	progress.Match = max(progress.Match, match)
	progress.Number = max(progress.Number, number)
	if began.After(progress.Responded) {
		progress.Responded = began
	}
	if began.After(progress.Heard) {
		progress.Heard = began
	}

	committed := req.LeaderCommitIndex // 0 in a heartbeat
	caughtUp := committed > 0 && match >= committed
	if caughtUp && began.After(progress.CaughtUp) {
		progress.CaughtUp = began
	}
}

// verify checks that raft, which keeps its own match index, cannot conclude more from a response than the peer has
// acknowledged.
func (p *progressTable) verify(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	progress := p.get(id)
	wasReset := progress.Term != req.Term || progress.Match == 0
	if resp.Success && resp.Term <= req.Term && !wasReset && progress.Match < matchIndex(req) {
		return fmt.Errorf("raftrpc: raft would count index %d for %s, which acknowledged %d", matchIndex(req), id, progress.Match)
	}
	return nil
}

// add starts tracking a peer. The caller holds mu.
func (p *progressTable) add(id raft.ServerID, progress *Progress) {
	if len(p.peers) >= MaxProgress {
		// The table exceeds any cluster, so it holds peers that have left. Start over: the current peers are added
		// again by their next response.
		clear(p.peers)
	}
	if p.peers == nil {
		p.peers = map[raft.ServerID]*Progress{}
	}
	p.peers[id] = progress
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
