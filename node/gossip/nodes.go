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

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/internal/cluster"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"
)

// maxNodes is the maximum number of tracked nodes. When it is reached, nodes that have left or failed are evicted.
const maxNodes = 4096

// newNodesPerSecond is the rate limit for new nodes, with a burst of maxNodes. It is needed because memberlist also
// stores dead and unreported nodes, and drops them only after a full probe cycle.
const newNodesPerSecond = 10

// protocolVersion is the memberlist protocol version that all nodes use.
const protocolVersion = memberlist.ProtocolVersion2Compatible

// clusterKey identifies a cluster by the fields that GossipDelegate.CheckMerge compares.
type clusterKey struct {
	id      uint64
	lineage kernel.Lineage
}

// nodeTable tracks the known nodes. memberlist calls its methods while holding a lock, so they must not call back into
// memberlist.
type nodeTable struct {
	cfg      cluster.GossipConfig
	arrivals *rate.Limiter

	mu    sync.Mutex
	own   cluster.Node
	meta  []byte                  // encoded metadata of this node
	known map[string]cluster.Node // other nodes, keyed by peer address
	// alive holds the peer addresses of live nodes, grouped by cluster.
	alive map[clusterKey]map[string]bool
}

func newNodeTable(cfg cluster.GossipConfig) *nodeTable {
	return &nodeTable{
		cfg:      cfg,
		arrivals: rate.NewLimiter(newNodesPerSecond, maxNodes),
		known:    map[string]cluster.Node{},
		alive:    map[clusterKey]map[string]bool{},
	}
}

// verify rebuilds the index of live nodes. The caller must hold n.mu.
func (n *nodeTable) verify() error {
	if len(n.known) > invariant.MaxItems {
		return nil
	}
	rebuilt := nodeTable{alive: map[clusterKey]map[string]bool{}}
	for addr, node := range n.known {
		if node.Status == cluster.Alive && node.Cluster != 0 {
			rebuilt.addToAliveLocked(addr, &node)
		}
	}
	if !maps.EqualFunc(n.alive, rebuilt.alive, maps.Equal) {
		return fmt.Errorf("gossip: the index of live nodes is %v, want %v", n.alive, rebuilt.alive)
	}
	return nil
}

func (n *nodeTable) setSelf(self cluster.Node) error {
	meta, err := encode(self)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.own = self
	n.meta = meta
	return nil
}

func (n *nodeTable) self() cluster.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.own
}

func (n *nodeTable) all() []cluster.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append(slices.Collect(maps.Values(n.known)), n.own)
}

func (n *nodeTable) forget(peerAddr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.known[peerAddr].Status >= cluster.Left {
		delete(n.known, peerAddr)
	}
	invariant.Check(n.verify)
}

// set applies a change reported by memberlist to the node at peerAddr, and notifies the delegate. Changes to this
// node's own entry are ignored.
func (n *nodeTable) set(peerAddr string, change func(*cluster.Node)) {
	n.mu.Lock()
	if peerAddr != n.own.PeerAddr {
		node := n.known[peerAddr]
		n.removeFromAliveLocked(peerAddr, &node)
		change(&node)
		n.known[peerAddr] = node
		if node.Status == cluster.Alive && node.Cluster != 0 {
			n.addToAliveLocked(peerAddr, &node)
		}
	}
	invariant.Check(n.verify)
	n.mu.Unlock()

	n.cfg.Delegate.NodesChanged()
}

// addToAliveLocked records that a node is alive in its cluster. The caller must hold n.mu.
func (n *nodeTable) addToAliveLocked(peerAddr string, node *cluster.Node) {
	key := clusterKey{id: node.Cluster, lineage: node.Lineage}
	if n.alive[key] == nil {
		n.alive[key] = map[string]bool{}
	}
	n.alive[key][peerAddr] = true
}

// removeFromAliveLocked undoes addToAliveLocked, and forgets a cluster that has no live node left. The caller must hold
// n.mu.
func (n *nodeTable) removeFromAliveLocked(peerAddr string, node *cluster.Node) {
	key := clusterKey{id: node.Cluster, lineage: node.Lineage}
	delete(n.alive[key], peerAddr)
	if len(n.alive[key]) == 0 {
		delete(n.alive, key)
	}
}

// NotifyJoin implements memberlist.EventDelegate.
func (n *nodeTable) NotifyJoin(m *memberlist.Node) { n.NotifyUpdate(m) }

// NotifyUpdate implements memberlist.EventDelegate.
func (n *nodeTable) NotifyUpdate(m *memberlist.Node) {
	if node, err := decode(m); err == nil { // NotifyAlive has already rejected invalid metadata
		n.set(m.Name, func(known *cluster.Node) { *known = node })
	}
}

// NotifyLeave implements memberlist.EventDelegate.
func (n *nodeTable) NotifyLeave(m *memberlist.Node) {
	n.set(m.Name, func(known *cluster.Node) {
		if known.Status == cluster.Leaving {
			known.Status = cluster.Left
		} else if known.Status == cluster.Alive {
			known.Status = cluster.Failed
		}
	})
}

// NotifyMerge implements memberlist.MergeDelegate. It rejects joins that would merge two clusters.
func (n *nodeTable) NotifyMerge(peers []*memberlist.Node) error {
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
	return n.checkConflicts("", theirs...)
}

// NotifyAlive implements memberlist.AliveDelegate. It ignores nodes from other clusters that appear without joining,
// for example at the address of a former member.
func (n *nodeTable) NotifyAlive(m *memberlist.Node) error {
	node, err := decode(m)
	if err != nil {
		return err
	}
	if m.Name == n.self().PeerAddr {
		return nil
	}
	if err := n.checkConflicts(m.Name, node); err != nil {
		return err
	}
	return n.admit(m.Name)
}

// admit returns nil if the node at peerAddr is known, or may be added within the limits on new nodes. To make room in a
// full table, it forgets the nodes that have left or failed.
func (n *nodeTable) admit(peerAddr string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.known[peerAddr]; known {
		return nil
	}
	if !n.arrivals.Allow() {
		return errors.New("too many new nodes")
	}
	if len(n.known) >= maxNodes {
		maps.DeleteFunc(n.known, func(_ string, node cluster.Node) bool { return node.Status >= cluster.Left })
	}
	if len(n.known) >= maxNodes {
		return fmt.Errorf("more than %d nodes", maxNodes)
	}
	return nil
}

// checkConflicts returns an error if the nodes in theirs conflict with this node or with a known cluster. Each cluster
// is represented by one live node whose address differs from except.
func (n *nodeTable) checkConflicts(except string, theirs ...cluster.Node) error {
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
	err := n.cfg.Delegate.CheckMerge(ours, theirs)
	if err != nil && !errors.Is(err, cluster.ErrNotJoined) {
		n.cfg.Delegate.Warnf("rejected a node: %v", err)
	}
	return err
}

// NodeMeta implements memberlist.Delegate.
func (n *nodeTable) NodeMeta(int) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.meta
}

// NotifyMsg implements memberlist.Delegate. Holdfast sends no user messages.
func (n *nodeTable) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (n *nodeTable) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (n *nodeTable) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (n *nodeTable) MergeRemoteState([]byte, bool) {}

// meta is the metadata that a node advertises. memberlist limits it to 512 bytes.
type meta struct {
	Name       string `json:"n"`
	Client     bool   `json:"a,omitempty"` // the node is a client agent
	Leaving    bool   `json:"q,omitempty"`
	Member     string `json:"m,omitempty"`
	Cluster    string `json:"c,omitempty"`
	Lineage    string `json:"l,omitempty"`
	Bootstrap  bool   `json:"b,omitempty"`
	Expect     int    `json:"e,omitempty"`
	Build      string `json:"v,omitempty"`
	Datacenter string `json:"d,omitempty"`
}

// encode returns the metadata that a node advertises. It fails if the result is too large for memberlist.
func encode(node cluster.Node) ([]byte, error) {
	advertised := meta{
		Name:       node.Name,
		Client:     node.Role == cluster.RoleClient,
		Leaving:    node.Status == cluster.Leaving,
		Member:     formatID(node.Member),
		Cluster:    formatID(node.Cluster),
		Bootstrap:  node.Bootstrap,
		Expect:     node.Expect,
		Build:      node.Build,
		Datacenter: node.Datacenter,
	}
	if node.Lineage != (kernel.Lineage{}) {
		advertised.Lineage = node.Lineage.String()
	}
	encoded, err := json.Marshal(advertised)
	if err == nil && len(encoded) > memberlist.MetaMaxSize {
		err = fmt.Errorf("node metadata is %d bytes, which exceeds the limit of %d; use a shorter --name",
			len(encoded), memberlist.MetaMaxSize)
	}
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	return encoded, nil
}

// decode converts a memberlist node to a cluster.Node. It validates everything, because the data comes from another
// node.
func decode(from *memberlist.Node) (cluster.Node, error) {
	var advertised meta
	if err := json.Unmarshal(from.Meta, &advertised); err != nil {
		return cluster.Node{}, fmt.Errorf("node %.64q: %w; only Holdfast nodes can join", from.Name, err)
	}
	node := cluster.Node{
		Name:       strings.Clone(advertised.Name),
		Role:       cluster.RoleServer,
		PeerAddr:   from.Name,
		Status:     cluster.Alive,
		Bootstrap:  advertised.Bootstrap,
		Expect:     advertised.Expect,
		Build:      advertised.Build,
		Datacenter: advertised.Datacenter,
	}
	if advertised.Client {
		node.Role = cluster.RoleClient
	}
	if advertised.Leaving {
		node.Status = cluster.Leaving
	}
	var err error
	if node.Member, err = parseID(advertised.Member); err != nil {
		return node, fmt.Errorf("node %.64q has an invalid ID", from.Name)
	}
	if node.Cluster, err = parseID(advertised.Cluster); err != nil {
		return node, fmt.Errorf("node %.64q has an invalid ID", from.Name)
	}
	if advertised.Lineage != "" {
		if node.Lineage, err = kernel.ParseLineage(advertised.Lineage); err != nil {
			return node, fmt.Errorf("node %.64q has an invalid cluster lineage", from.Name)
		}
	}
	if err := node.Validate(); err != nil {
		return node, err
	}
	if len(from.Addr) != net.IPv4len && len(from.Addr) != net.IPv6len {
		return node, fmt.Errorf("node %.64q has no IP address", from.Name)
	}
	// A single node with an incompatible version range would make every memberlist state exchange fail.
	if !hasCompatibleVersions(from) {
		return node, fmt.Errorf("node %.64q uses an incompatible gossip protocol version", from.Name)
	}
	return node, nil
}

func hasCompatibleVersions(n *memberlist.Node) bool {
	inRange := n.PMin <= n.PCur && n.PCur <= n.PMax
	noDelegateVersion := n.DMin == 0 && n.DCur == 0
	return n.PCur == protocolVersion && inRange && noDelegateVersion
}

// parseID is the inverse of formatID.
func parseID(text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	return strconv.ParseUint(text, 16, 64)
}

func formatID(id uint64) string {
	if id == 0 {
		return ""
	}
	return strconv.FormatUint(id, 16)
}
