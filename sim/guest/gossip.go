//go:build wasip1

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"holdfast/node"
)

// exchangeTimeout bounds one gossip exchange with another node.
const exchangeTimeout = 2 * time.Second

// gossip implements node.Gossip in place of memberlist, which does not compile to WebAssembly. A node regularly
// exchanges its table with a random other node over the simulated network, so its view is delayed, incomplete or stale
// whenever that network has faults. A node whose heartbeat stops advancing counts as failed.
type gossip struct {
	cfg       node.GossipConfig
	failAfter time.Duration
	stop      context.CancelFunc

	mu    sync.Mutex
	self  rumor
	known map[string]rumor // other nodes, keyed by peer address
}

// rumor is a node's self-reported state at one heartbeat.
type rumor struct {
	Node  node.Info
	Beat  int64
	heard time.Time // when Beat last advanced
}

// table is the message in both directions of an exchange.
type table struct {
	Join   bool // if set, the receiver rejects the table if it includes nodes of another cluster
	Rumors []rumor
}

func startGossip(cfg node.GossipConfig, interval, failAfter time.Duration) *gossip {
	ctx, stop := context.WithCancel(context.Background())
	g := &gossip{cfg: cfg, failAfter: failAfter, stop: stop, known: map[string]rumor{}}
	g.Update(cfg.Self)
	go g.accept()
	go func() {
		for time.Sleep(interval); ctx.Err() == nil; time.Sleep(interval) {
			g.detectFailures()
			if others := g.others(); len(others) > 0 {
				go g.exchange(ctx, others[0], false) // like a lost packet
			}
		}
	}()
	return g
}

func (g *gossip) accept() {
	for {
		c, err := g.cfg.Streams.Accept()
		if err != nil {
			return // the listener is closed
		}
		go func() {
			defer c.Close()
			var theirs table
			if c.SetDeadline(time.Now().Add(exchangeTimeout)) == nil && json.NewDecoder(c).Decode(&theirs) == nil &&
				json.NewEncoder(c).Encode(g.table(theirs.Join)) == nil {
				_ = g.merge(theirs) // the dialing node reports the same error
			}
		}()
	}
}

func (g *gossip) exchange(ctx context.Context, addr string, join bool) error {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	var theirs table
	c, err := g.cfg.Delegate.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := errors.Join(c.SetDeadline(time.Now().Add(exchangeTimeout)),
		json.NewEncoder(c).Encode(g.table(join))); err != nil {
		return err
	}
	if err := json.NewDecoder(c).Decode(&theirs); err != nil {
		return err
	}
	return g.merge(theirs)
}

// table advances this node's heartbeat and returns the rumors about all nodes that have not failed.
func (g *gossip) table(join bool) table {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.self.Beat = max(g.self.Beat+1, time.Now().UnixMicro())
	t := table{Join: join, Rumors: []rumor{g.self}}
	for _, r := range g.known {
		if r.Node.Status != node.Failed {
			t.Rumors = append(t.Rumors, r)
		}
	}
	return t
}

// merge merges a peer's table, applying the same join and per-node checks as production gossip.
func (g *gossip) merge(theirs table) error {
	var nodes []node.Info
	for _, r := range theirs.Rumors {
		if r.Node.Status == node.Alive {
			nodes = append(nodes, r.Node)
		}
	}
	if err := g.cfg.Delegate.CheckMerge(g.alive(""), nodes); err != nil && theirs.Join {
		return err
	}
	for _, r := range theirs.Rumors {
		if g.cfg.Delegate.CheckMerge(g.alive(r.Node.PeerAddr), []node.Info{r.Node}) == nil && g.learn(r) {
			g.cfg.Delegate.NodesChanged()
		}
	}
	return nil
}

// learn stores a rumor if it is newer than the stored rumor, and reports whether the node's status or identity changed.
func (g *gossip) learn(r rumor) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	old, known := g.known[r.Node.PeerAddr]
	switch {
	case r.Node.PeerAddr == g.self.Node.PeerAddr:
		g.self.Beat = max(g.self.Beat, r.Beat) // supersede a previous node at this address
		return false
	case r.Beat <= old.Beat, !known && r.Node.Status == node.Left:
		return false
	}
	r.heard = time.Now()
	g.known[r.Node.PeerAddr] = r
	return old.Node.Status != r.Node.Status || old.Node.Member != r.Node.Member || old.Node.Cluster != r.Node.Cluster
}

func (g *gossip) detectFailures() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for addr, r := range g.known {
		if r.Node.Status >= node.Left || time.Since(r.heard) < g.failAfter {
			continue
		}
		if r.Node.Status == node.Leaving {
			r.Node.Status = node.Left
		} else {
			r.Node.Status = node.Failed
		}
		g.known[addr] = r
		g.cfg.Delegate.NodesChanged()
	}
}

func (g *gossip) alive(except string) []node.Info {
	return slices.DeleteFunc(g.Nodes(), func(n node.Info) bool {
		return n.Status != node.Alive || n.PeerAddr == except
	})
}

// others returns the addresses of the other live nodes in random order.
func (g *gossip) others() (addrs []string) {
	for _, n := range g.alive(g.cfg.Self.PeerAddr) {
		addrs = append(addrs, n.PeerAddr)
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}

// Join implements node.Gossip.
func (g *gossip) Join(ctx context.Context, addr string) error {
	if err := eachAddress(ctx, addr, func(addr string) error { return g.exchange(ctx, addr, true) }); err != nil {
		return fmt.Errorf("join %s: %w", addr, err)
	}
	return nil
}

// Nodes implements node.Gossip.
func (g *gossip) Nodes() []node.Info {
	g.mu.Lock()
	defer g.mu.Unlock()
	nodes := []node.Info{g.self.Node}
	for r := range maps.Values(g.known) {
		nodes = append(nodes, r.Node)
	}
	return nodes
}

// Update implements node.Gossip.
func (g *gossip) Update(self node.Info) {
	if self.Role == node.RoleServer {
		noteIdentity(self.Cluster, self.Member)
	}
	self.ClientURLs = nil // not gossiped
	g.mu.Lock()
	defer g.mu.Unlock()
	g.self.Node = self
}

// Forget implements node.Gossip.
func (g *gossip) Forget(peerAddr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.known[peerAddr].Node.Status >= node.Left {
		delete(g.known, peerAddr)
	}
}

// Leave implements node.Gossip.
func (g *gossip) Leave() (err error) {
	g.mu.Lock()
	g.self.Node.Status = node.Left
	g.mu.Unlock()
	if others := g.others(); len(others) > 0 {
		err = g.exchange(context.Background(), others[0], false)
	}
	return err
}

// Close implements node.Gossip.
func (g *gossip) Close() error {
	g.stop()
	return g.cfg.Streams.Close()
}
