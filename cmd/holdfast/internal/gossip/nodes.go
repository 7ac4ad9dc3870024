package gossip

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"

	"holdfast/kernel"
	"holdfast/node/cluster"
)

// maxNodes limits the nodes that are known. Beyond it those that are gone are forgotten.
const maxNodes = 4096

// newNodesPerSecond limits new nodes after the first maxNodes. memberlist also stores nodes that it never reports or that are
// gone, and drops them only after it has probed all others.
const newNodesPerSecond = 10

// protocolVersion is the version of memberlist's protocol that all nodes speak.
const protocolVersion = memberlist.ProtocolVersion2Compatible

// clusterKey is what GossipConfig.Check compares.
type clusterKey struct {
	id      uint64
	lineage kernel.Lineage
}

// nodes are the known nodes. memberlist calls it while it holds its own lock, so it never calls
// memberlist.
type nodes struct {
	cfg      cluster.GossipConfig
	arrivals *rate.Limiter

	mu    sync.Mutex
	own   cluster.Node
	meta  []byte                  // own, encoded
	known map[string]cluster.Node // the others, by peer address
	// alive has the peer addresses of the known nodes that run, by cluster.
	alive map[clusterKey]map[string]bool
}

func newNodes(cfg cluster.GossipConfig) *nodes {
	return &nodes{cfg: cfg, arrivals: rate.NewLimiter(newNodesPerSecond, maxNodes), known: map[string]cluster.Node{}, alive: map[clusterKey]map[string]bool{}}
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
		node := n.known[peerAddr]
		key := clusterKey{node.Cluster, node.Lineage}
		if delete(n.alive[key], peerAddr); len(n.alive[key]) == 0 {
			delete(n.alive, key)
		}
		change(&node)
		n.known[peerAddr] = node
		if key = (clusterKey{node.Cluster, node.Lineage}); node.Status == cluster.Alive && node.Cluster != 0 {
			if n.alive[key] == nil {
				n.alive[key] = map[string]bool{}
			}
			n.alive[key][peerAddr] = true
		}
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
	return n.check("", theirs...)
}

// NotifyAlive implements memberlist.AliveDelegate: it ignores nodes of other clusters that turn up
// without a join, for example at the address of a member that is gone.
func (n *nodes) NotifyAlive(m *memberlist.Node) error {
	node, err := decode(m)
	if err != nil || m.Name == n.self().PeerAddr {
		return err
	}
	if err := n.check(m.Name, node); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.known[m.Name]; known {
		return nil
	}
	if !n.arrivals.Allow() {
		return errors.New("too many new nodes")
	}
	if len(n.known) >= maxNodes {
		maps.DeleteFunc(n.known, func(_ string, o cluster.Node) bool { return o.Status >= cluster.Left })
	}
	if len(n.known) >= maxNodes {
		return fmt.Errorf("more than %d nodes", maxNodes)
	}
	return nil
}

// check compares nodes with this one and with one running node of each known cluster, other than except. It logs a conflict.
func (n *nodes) check(except string, theirs ...cluster.Node) error {
	n.mu.Lock()
	var ours []cluster.Node
	if n.own.Status == cluster.Alive {
		ours = append(ours, n.own)
	}
	for _, addrs := range n.alive {
		for addr := range addrs {
			if addr != except {
				ours = append(ours, n.known[addr])
				break
			}
		}
	}
	n.mu.Unlock()
	err := n.cfg.Check(ours, theirs)
	if err != nil && !errors.Is(err, cluster.ErrNotJoined) {
		n.cfg.Logf("rejected a node: %v", err)
	}
	return err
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
	Name       string `json:"n"`
	Client     bool   `json:"a,omitempty"` // a client agent
	Leaving    bool   `json:"q,omitempty"`
	Member     string `json:"m,omitempty"`
	Cluster    string `json:"c,omitempty"`
	Lineage    string `json:"l,omitempty"`
	Bootstrap  bool   `json:"b,omitempty"`
	Expect     int    `json:"e,omitempty"`
	Build      string `json:"v,omitempty"`
	Datacenter string `json:"d,omitempty"`
}

func encode(node cluster.Node) ([]byte, error) {
	m := meta{
		Name: node.Name, Client: node.Role == cluster.RoleClient, Leaving: node.Status == cluster.Leaving,
		Member: formatID(node.Member), Cluster: formatID(node.Cluster), Bootstrap: node.Bootstrap, Expect: node.Expect, Build: node.Build,
		Datacenter: node.Datacenter,
	}
	if node.Lineage != (kernel.Lineage{}) {
		m.Lineage = node.Lineage.String()
	}
	b, err := json.Marshal(m)
	if err == nil && len(b) > memberlist.MetaMaxSize {
		err = fmt.Errorf("node metadata is %d bytes, which exceeds the limit of %d; use a shorter --name", len(b), memberlist.MetaMaxSize)
	}
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	return b, nil
}

func decode(from *memberlist.Node) (cluster.Node, error) {
	var m meta
	if err := json.Unmarshal(from.Meta, &m); err != nil {
		return cluster.Node{}, fmt.Errorf("node %.64q: %w; only Holdfast nodes can join", from.Name, err)
	}
	node := cluster.Node{
		Name: strings.Clone(m.Name), Role: cluster.RoleServer, PeerAddr: from.Name, Status: cluster.Alive,
		Bootstrap: m.Bootstrap, Expect: m.Expect, Build: m.Build, Datacenter: m.Datacenter,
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
			return node, fmt.Errorf("node %.64q has an invalid ID", from.Name)
		}
	}
	if m.Lineage != "" {
		var err error
		if node.Lineage, err = kernel.ParseLineage(m.Lineage); err != nil {
			return node, fmt.Errorf("node %.64q has an invalid cluster lineage", from.Name)
		}
	}
	if err := node.Validate(); err != nil {
		return node, err
	}
	if len(from.Addr) != net.IPv4len && len(from.Addr) != net.IPv6len {
		return node, fmt.Errorf("node %.64q has no IP address", from.Name)
	}
	// memberlist fails every state exchange while the version of one node is outside the range of another.
	if from.PCur != protocolVersion || from.PMin > from.PCur || from.PMax < from.PCur || from.DMin != 0 || from.DCur != 0 {
		return node, fmt.Errorf("node %.64q uses an incompatible gossip protocol version", from.Name)
	}
	return node, nil
}

func formatID(id uint64) string {
	if id == 0 {
		return ""
	}
	return strconv.FormatUint(id, 16)
}
