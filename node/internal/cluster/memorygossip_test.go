package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// memoryGossip is an in-memory Gossip in which changes reach the whole pool immediately.
type memoryGossip struct {
	mu    sync.Mutex
	nodes map[string]*gossipNode // keyed by peer address
	pools int
}

// gossipNode is the Gossip of one node.
type gossipNode struct {
	all  *memoryGossip
	cfg  GossipConfig
	node Node
	pool int
}

func (b *memoryGossip) start(cfg GossipConfig) (Gossip, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pools++
	n := &gossipNode{all: b, cfg: cfg, node: cfg.Self, pool: b.pools}
	b.nodes[cfg.Self.PeerAddr] = n
	return n, nil
}

// forge adds a claim about a node to the pool of the node at addr, or replaces the node's own. Any node of a pool can
// do that.
func (b *memoryGossip) forge(addr string, claim Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	pool := b.nodes[addr].pool
	b.nodes[claim.PeerAddr] = &gossipNode{all: b, node: claim, pool: pool}
	b.notify(pool)
}

// poolOf returns the nodes of a pool. The caller holds mu.
func (b *memoryGossip) poolOf(pool int) (nodes []Node) {
	for _, n := range b.nodes {
		if n.pool == pool {
			nodes = append(nodes, n.node)
		}
	}
	return nodes
}

// notify notifies a pool of a change. The caller must hold mu.
func (b *memoryGossip) notify(pool int) {
	for _, n := range b.nodes {
		if n.pool == pool && n.cfg.Delegate != nil { // forged nodes have no delegate
			n.cfg.Delegate.NodesChanged()
		}
	}
}

func (n *gossipNode) Join(_ context.Context, addr string) error {
	b := n.all
	b.mu.Lock()
	defer b.mu.Unlock()
	other := b.nodes[addr]
	if other == nil || other.node.Status != Alive {
		return fmt.Errorf("join %s: connection refused", addr)
	}
	notAlive := func(n Node) bool { return n.Status != Alive }
	if err := n.cfg.Delegate.CheckMerge(slices.DeleteFunc(b.poolOf(n.pool), notAlive),
		slices.DeleteFunc(b.poolOf(other.pool), notAlive)); err != nil {
		return err
	}
	for _, o := range b.nodes {
		if o != other && o.pool == other.pool {
			o.pool = n.pool
		}
	}
	other.pool = n.pool
	b.notify(n.pool)
	return nil
}

func (n *gossipNode) Nodes() []Node {
	n.all.mu.Lock()
	defer n.all.mu.Unlock()
	return n.all.poolOf(n.pool)
}

func (n *gossipNode) set(change func(*Node)) {
	n.all.mu.Lock()
	defer n.all.mu.Unlock()
	if n.all.nodes[n.node.PeerAddr] == n {
		change(&n.node)
		n.all.notify(n.pool)
	}
}

func (n *gossipNode) Update(self Node) { n.set(func(node *Node) { *node = self }) }

func (n *gossipNode) Forget(string) {}

func (n *gossipNode) Leave() error {
	n.set(func(node *Node) { node.Status = Left })
	return nil
}

func (n *gossipNode) Close() error {
	n.set(func(node *Node) {
		if node.Status == Alive {
			node.Status = Failed
		}
	})
	return nil
}
