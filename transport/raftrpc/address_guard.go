package raftrpc

import (
	"context"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// addressGuard prevents a data race in raft v1.8.0 (hashicorp/raft#681). A leader overwrites its record of a peer when the
// peer's address changes. The peer's replication goroutine reads that record without a lock after a response that
// acknowledges entries or carries a later term.
//
// During an address change, the guard replaces such responses from the old address with an error. If raft has already
// received one, the change waits for the goroutine's next request, which proves that the read is complete.
type addressGuard struct {
	mu     sync.Mutex
	moving raft.Server // the peer whose address is changing, with its new address; zero if there is none
	reads  map[raft.ServerID]unlockedRead
}

// unlockedRead is a read of a peer's record that may be in progress. Each term has its own records and goroutines.
type unlockedRead struct {
	term uint64
	done chan struct{} // nil unless a change has waited for the read
}

// beginRead must be called before raft receives a response that causes an unlocked read. addr and term are those of the
// request. If beginRead returns an error, raft must receive that error instead.
func (g *addressGuard) beginRead(peer raft.ServerID, addr raft.ServerAddress, term uint64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.moving.ID == peer && g.moving.Address != addr {
		return fmt.Errorf("raftrpc: request to %s at %s: peer address is being updated to %s", peer, addr, g.moving.Address)
	}
	if g.reads == nil || len(g.reads) >= maxTrackedPeers { // removed peers would otherwise accumulate
		g.reads = map[raft.ServerID]unlockedRead{}
	}
	if g.reads[peer].term < term {
		g.reads[peer] = unlockedRead{term: term}
	}
	return nil
}

// endRead must be called at the start of each request from a peer's replication goroutine. Heartbeats come from a
// different goroutine.
func (g *addressGuard) endRead(peer raft.ServerID, term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	read := g.reads[peer]
	if read.term > term {
		return
	}
	delete(g.reads, peer)
	if read.done != nil {
		close(read.done)
	}
}

// beginChange prevents new reads of a peer's record, and waits for any read in the given term. The caller must call
// endChange, even after an error.
func (g *addressGuard) beginChange(ctx context.Context, peer raft.Server, term uint64) error {
	g.mu.Lock()
	g.moving = peer
	read, reading := g.reads[peer.ID]
	if !reading || read.term < term {
		g.mu.Unlock()
		return nil
	}
	read.done = make(chan struct{})
	g.reads[peer.ID] = read
	g.mu.Unlock()

	select {
	case <-read.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("raftrpc: wait for raft to handle a response from %s: %w", peer.ID, ctx.Err())
	}
}

func (g *addressGuard) endChange() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.moving = raft.Server{}
}
