package raftrpc

import (
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// addressGuard prevents a data race in raft v1.8.0 (hashicorp/raft#681). A leader overwrites its record of a peer when the
// peer's address changes. The peer's replication goroutine reads that record without a lock after a response that
// acknowledges entries or carries a later term.
//
// During an address change, the guard replaces such responses from the old address with an error. If raft has just received
// such a response, the change waits for the goroutine's next request, which proves that the read is complete. The guard
// does not cover an address that changes and changes back during a single request.
type addressGuard struct {
	mu sync.Mutex
	// term is the latest term of any request. raft creates new peer records and replication goroutines in each term.
	term    uint64
	reading map[raft.ServerID]bool // the peers whose record of that term raft may be reading
	moving  raft.Server            // the peer whose address is changing, with its new address; zero if there is none
	ready   chan struct{}          // closed when the change may proceed; nil unless a change is waiting
}

// onRequest must be called at the start of each request from a peer's replication goroutine. Do not call it for
// heartbeats, which come from a different goroutine.
func (g *addressGuard) onRequest(peer raft.ServerID, term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if term > g.term || g.reading == nil {
		g.term = term
		g.reading = map[raft.ServerID]bool{}
	}
	if term == g.term {
		delete(g.reading, peer)
	}
	g.signalIfReady()
}

// beginRead must be called before raft receives a response that causes an unlocked read, with the request's address and
// term. If it returns an error, raft must receive that error instead.
func (g *addressGuard) beginRead(peer raft.ServerID, addr raft.ServerAddress, term uint64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.moving.ID == peer && g.moving.Address != addr {
		return fmt.Errorf("raftrpc: request to %s at %s: peer address is being updated to %s", peer, addr, g.moving.Address)
	}
	if term == g.term {
		g.reading[peer] = true
	}
	return nil
}

// beginChange prevents new reads of a peer's record until endChange is called. It returns a channel that is closed when
// no read is in progress.
func (g *addressGuard) beginChange(peer raft.Server) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	ready := make(chan struct{})
	g.moving = peer
	g.ready = ready
	g.signalIfReady()
	return ready
}

func (g *addressGuard) endChange() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.moving = raft.Server{}
	g.ready = nil
}

// signalIfReady lets a waiting change proceed unless raft may be reading the peer's record. The caller holds mu.
func (g *addressGuard) signalIfReady() {
	if g.ready != nil && !g.reading[g.moving.ID] {
		close(g.ready)
		g.ready = nil
	}
}
