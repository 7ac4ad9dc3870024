package gossip

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/memberlist"

	"holdfast/kernel"
	"holdfast/kernel/cluster"
)

// maxNodes limits the nodes that are known. Beyond it those that are gone are forgotten.
const maxNodes = 4096

// nodes are the known nodes. memberlist calls it while it holds its own lock, so it never calls
// memberlist.
type nodes struct {
	cfg cluster.GossipConfig

	mu    sync.Mutex
	own   cluster.Node
	meta  []byte                  // own, encoded
	known map[string]cluster.Node // the others, by peer address
}

func (n *nodes) setSelf(self cluster.Node) error {
	meta, err := encode(self)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.own, n.meta = self, meta
	return nil
}

func (n *nodes) self() cluster.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.own
}

func (n *nodes) all() []cluster.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append(slices.Collect(maps.Values(n.known)), n.own)
}

func (n *nodes) forget(peerAddr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.known[peerAddr].Status >= cluster.Left {
		delete(n.known, peerAddr)
	}
}

// set stores what memberlist says about a node.
func (n *nodes) set(peerAddr string, change func(*cluster.Node)) {
	n.mu.Lock()
	if peerAddr != n.own.PeerAddr {
		node, known := n.known[peerAddr]
		if !known && len(n.known) >= maxNodes {
			maps.DeleteFunc(n.known, func(_ string, o cluster.Node) bool { return o.Status >= cluster.Left })
		}
		change(&node)
		n.known[peerAddr] = node
	}
	n.mu.Unlock()
	n.cfg.Changed()
}

// NotifyJoin implements memberlist.EventDelegate.
func (n *nodes) NotifyJoin(m *memberlist.Node) { n.NotifyUpdate(m) }

// NotifyUpdate implements memberlist.EventDelegate.
func (n *nodes) NotifyUpdate(m *memberlist.Node) {
	if node, err := decode(m); err == nil { // checked by NotifyAlive
		n.set(m.Name, func(known *cluster.Node) { *known = node })
	}
}

// NotifyLeave implements memberlist.EventDelegate.
func (n *nodes) NotifyLeave(m *memberlist.Node) {
	n.set(m.Name, func(known *cluster.Node) {
		if known.Status == cluster.Leaving {
			known.Status = cluster.Left
		} else if known.Status == cluster.Alive {
			known.Status = cluster.Failed
		}
	})
}

// NotifyMerge implements memberlist.MergeDelegate: it refuses a join of two clusters.
func (n *nodes) NotifyMerge(peers []*memberlist.Node) error {
	var theirs []cluster.Node
	for _, m := range peers {
		if m.State != memberlist.StateAlive {
			continue
		}
		node, err := decode(m)
		if err != nil {
			return err
		}
		theirs = append(theirs, node)
	}
	return n.cfg.Check(n.alive(""), theirs)
}

// NotifyAlive implements memberlist.AliveDelegate: it ignores nodes of other clusters that turn up
// without a join, for example at the address of a member that is gone.
func (n *nodes) NotifyAlive(m *memberlist.Node) error {
	node, err := decode(m)
	if err != nil {
		return err
	}
	n.mu.Lock()
	_, known := n.known[m.Name]
	isSelf := m.Name == n.own.PeerAddr
	n.mu.Unlock()
	if isSelf {
		return nil
	}
	others := n.alive(m.Name)
	if !known && len(others) > maxNodes {
		return fmt.Errorf("more than %d nodes", maxNodes)
	}
	return n.cfg.Check(others, []cluster.Node{node})
}

// alive returns the nodes that run, but for one.
func (n *nodes) alive(except string) []cluster.Node {
	return slices.DeleteFunc(n.all(), func(o cluster.Node) bool {
		return o.Status != cluster.Alive || o.PeerAddr == except
	})
}

// NodeMeta implements memberlist.Delegate.
func (n *nodes) NodeMeta(int) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.meta
}

// NotifyMsg implements memberlist.Delegate. There are no messages of our own.
func (n *nodes) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (n *nodes) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (n *nodes) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (n *nodes) MergeRemoteState([]byte, bool) {}

// meta is what a node tells about itself. memberlist allows it 512 bytes.
type meta struct {
	Name      string `json:"n"`
	Client    bool   `json:"a,omitempty"` // a client agent
	Leaving   bool   `json:"q,omitempty"`
	Member    string `json:"m,omitempty"`
	Cluster   string `json:"c,omitempty"`
	Lineage   string `json:"l,omitempty"`
	Bootstrap bool   `json:"b,omitempty"`
	Expect    int    `json:"e,omitempty"`
	Build     string `json:"v,omitempty"`
}

func encode(node cluster.Node) ([]byte, error) {
	m := meta{
		Name: node.Name, Client: node.Role == cluster.RoleClient, Leaving: node.Status == cluster.Leaving,
		Member: formatID(node.Member), Cluster: formatID(node.Cluster), Bootstrap: node.Bootstrap, Expect: node.Expect, Build: node.Build,
	}
	if node.Lineage != (kernel.Lineage{}) {
		m.Lineage = node.Lineage.String()
	}
	b, err := json.Marshal(m)
	if err == nil && len(b) > memberlist.MetaMaxSize {
		err = fmt.Errorf("the description of this node has %d bytes, and the limit is %d; shorten --name", len(b), memberlist.MetaMaxSize)
	}
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	return b, nil
}

func decode(from *memberlist.Node) (cluster.Node, error) {
	var m meta
	if err := json.Unmarshal(from.Meta, &m); err != nil {
		return cluster.Node{}, fmt.Errorf("node %.64q: %w; only nodes of holdfast can join", from.Name, err)
	}
	node := cluster.Node{
		Name: strings.Clone(m.Name), Role: cluster.RoleServer, PeerAddr: from.Name, Status: cluster.Alive,
		Bootstrap: m.Bootstrap, Expect: m.Expect, Build: m.Build,
	}
	if m.Client {
		node.Role = cluster.RoleClient
	}
	if m.Leaving {
		node.Status = cluster.Leaving
	}
	for _, id := range []struct {
		text string
		to   *uint64
	}{{m.Member, &node.Member}, {m.Cluster, &node.Cluster}} {
		if id.text == "" {
			continue
		}
		var err error
		if *id.to, err = strconv.ParseUint(id.text, 16, 64); err != nil {
			return node, fmt.Errorf("node %.64q: %w", from.Name, err)
		}
	}
	if m.Lineage != "" {
		var err error
		if node.Lineage, err = kernel.ParseLineage(m.Lineage); err != nil {
			return node, fmt.Errorf("node %.64q: %w", from.Name, err)
		}
	}
	return node, node.Validate()
}

func formatID(id uint64) string {
	if id == 0 {
		return ""
	}
	return strconv.FormatUint(id, 16)
}
