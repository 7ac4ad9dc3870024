package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/transport"
)

// Gossip discovers other nodes. Its data is only a hint, because any node, including a client agent, can gossip false
// information. Its methods are safe for concurrent use.
type Gossip interface {
	// Join contacts the node at addr (host:port) and exchanges node lists with it. If GossipDelegate.CheckMerge rejects
	// the merge, the error wraps ErrTwoClusters or ErrNotJoined.
	Join(ctx context.Context, addr string) error
	// Nodes returns all known nodes, including this node, in no particular order.
	Nodes() []Node
	// Update broadcasts new metadata for this node.
	Update(self Node)
	// Forget removes an unresponsive node from the list.
	Forget(peerAddr string)
	// Leave announces that this node is leaving. It returns once at least one other node has been notified.
	Leave() error
	// Close stops gossiping. The other nodes detect this after a few seconds.
	Close() error
}

// GossipConfig configures a [Gossip] implementation.
type GossipConfig struct {
	Self Node
	// Streams accepts connections from other nodes.
	Streams  net.Listener
	Delegate GossipDelegate
}

// GossipDelegate is the node on whose behalf a [Gossip] implementation runs.
type GossipDelegate interface {
	// Dial opens a gossip connection to another node.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// CheckMerge returns an error if the two sides of a join must not be merged.
	CheckMerge(ours, theirs []Node) error
	// NodesChanged is called whenever the node list changes. It must not block.
	NodesChanged()
	// Warnf logs a problem.
	Warnf(format string, args ...any)
}

// gossipDelegate implements GossipDelegate for a Manager.
type gossipDelegate struct {
	mgr *Manager
	log *logs.Logger
}

// Dial implements GossipDelegate.
func (d gossipDelegate) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, _, err := transport.DialProto(ctx, d.mgr.cfg.Network, addr, transport.ProtoGossip, d.mgr.mux.Identity())
	return c, err
}

// CheckMerge implements GossipDelegate.
func (d gossipDelegate) CheckMerge(ours, theirs []Node) error { return d.mgr.checkGossip(ours, theirs) }

// NodesChanged implements GossipDelegate.
func (d gossipDelegate) NodesChanged() { d.mgr.wake() }

// Warnf implements GossipDelegate.
func (d gossipDelegate) Warnf(format string, args ...any) { d.log.Warnf(format, args...) }

// Role distinguishes servers from client agents.
type Role string

// Node roles.
const (
	RoleServer Role = "server"
	RoleClient Role = "client" // a client agent, which stores no data
)

// NodeStatus is a node's liveness according to gossip. The values match Consul's.
type NodeStatus int

// Node statuses.
const (
	Alive NodeStatus = iota + 1
	Leaving
	Left
	Failed // stopped responding without leaving
)

// String returns the name that Consul uses for the status.
func (s NodeStatus) String() string {
	return map[NodeStatus]string{Alive: "alive", Leaving: "leaving", Left: "left", Failed: "failed"}[s]
}

// Node is the metadata that a node advertises. Nodes are identified by their peer address.
type Node struct {
	Name     string
	Role     Role
	PeerAddr string // host:port
	Status   NodeStatus
	// Member is a server's member ID. It is generated before the server joins a cluster.
	Member uint64
	// ClientURLs are not gossiped.
	ClientURLs []string
	// Cluster and Lineage are zero if the node has not joined a cluster.
	Cluster uint64
	Lineage kernel.Lineage
	// Bootstrap reports whether the server was started with --bootstrap.
	Bootstrap bool
	// Expect is the value of --bootstrap-expect.
	Expect int
	// Datacenter is Config.Datacenter. If it is empty, DefaultDatacenter applies.
	Datacenter string
	// Build is the version of the program.
	Build string
}

// Validate returns an error if a node received from the network contains strings that are unsafe to log or display,
// or if it is new and has an invalid name.
func (n *Node) Validate() error {
	for _, text := range []string{n.Name, n.PeerAddr, n.Build, n.Datacenter} {
		if len(text) > maxNodeTextBytes || strings.ContainsFunc(text, isUnsafeRune) {
			return fmt.Errorf("node %.64q: %.64q is too long, or contains spaces or control characters", n.PeerAddr, text)
		}
	}
	// A request may omit the name, and a member may keep the name that it has stored.
	if err := CheckName(n.Name); err != nil && n.Name != "" && n.Cluster == 0 {
		return fmt.Errorf("node %.64q: name %.64q: %w", n.PeerAddr, n.Name, err)
	}
	if _, _, err := net.SplitHostPort(n.PeerAddr); err != nil {
		return fmt.Errorf("node %.64q: %w", n.PeerAddr, err)
	}
	return nil
}

func isUnsafeRune(r rune) bool {
	return unicode.IsSpace(r) || r == utf8.RuneError || !unicode.IsGraphic(r)
}

// maxNodeTextBytes limits the length of each string field in a Node.
const maxNodeTextBytes = 512

// idle reports whether a node is a server without a cluster.
func (n *Node) idle() bool { return n.Role == RoleServer && n.Cluster == 0 && n.Status == Alive }

// ErrTwoClusters means that two nodes belong to different clusters.
var ErrTwoClusters = errors.New("clusters cannot be merged")

// checkMerge returns an error if a join would merge two clusters. The check is symmetric, so both sides reject the
// join.
func checkMerge(ours, theirs []Node) error {
	for _, our := range ours {
		for _, their := range theirs {
			if our.Cluster == 0 || their.Cluster == 0 || sameCluster(&our, &their) {
				continue
			}
			return fmt.Errorf("%w: %s belongs to cluster %s, and %s belongs to cluster %s; if one is a copy for a drill or staging, remove the other from its --join and --retry-join; otherwise, stop the node whose data you do not need, remove member/ from its --data-dir, start it without --bootstrap, and join again; if you are restoring a snapshot, restore the same file with the same --initial-cluster on every member",
				ErrTwoClusters, our.label(), our.formatCluster(&their), their.label(), their.formatCluster(&our))
		}
	}
	return nil
}

// sameCluster reports whether two members belong to the same cluster. The zero lineage of a new member matches any
// lineage.
func sameCluster(a, b *Node) bool {
	var none kernel.Lineage
	if a.Cluster != b.Cluster {
		return false
	}
	return a.Lineage == b.Lineage || a.Lineage == none || b.Lineage == none
}

// formatCluster formats n's cluster ID. It adds the lineage if other has the same ID, as happens after a recovery.
func (n *Node) formatCluster(other *Node) string {
	if n.Cluster == other.Cluster {
		return fmt.Sprintf("%x (lineage %v)", n.Cluster, n.Lineage)
	}
	return fmt.Sprintf("%x", n.Cluster)
}

func (n *Node) label() string { return fmt.Sprintf("%s at %s", n.Name, n.PeerAddr) }

// findIn returns the entry in list with n's member ID and address, or nil.
func (n *Node) findIn(list []Node) *Node {
	for i := range list {
		if list[i].Member == n.Member && list[i].PeerAddr == n.PeerAddr {
			return &list[i]
		}
	}
	return nil
}

// observe copies the fields that are not stored in the log, such as Status, from another description of the node.
func (n *Node) observe(from *Node) {
	n.Status = from.Status
	n.Bootstrap = from.Bootstrap
	n.Expect = from.Expect
	n.Build = from.Build
}

func sameNode(a, b *Node) bool {
	return a.Member == b.Member && a.Cluster == b.Cluster && a.Lineage == b.Lineage && a.Status == b.Status
}

// startGossip starts the gossip protocol with this node's current metadata. It does nothing if gossip is disabled.
func (mgr *Manager) startGossip() error {
	if mgr.cfg.StartGossip == nil {
		return nil
	}
	mgr.self = mgr.describe()
	gossip, err := mgr.cfg.StartGossip(GossipConfig{
		Self:     mgr.self,
		Streams:  mgr.mux.Listener(transport.ProtoGossip),
		Delegate: gossipDelegate{mgr: mgr, log: mgr.cfg.Log.Module("gossip")},
	})
	if err != nil {
		return err
	}
	mgr.gossip = gossip
	mgr.querier.gossip = gossip
	return nil
}

// publish gossips this node's metadata if it has changed.
func (mgr *Manager) publish() {
	current := mgr.describe()
	mgr.mu.Lock()
	current.PeerAddr = mgr.self.PeerAddr // it names this node in gossip, so it changes only with a restart
	changed := !sameNode(&current, &mgr.self)
	mgr.self = current
	mgr.mu.Unlock()
	if changed && mgr.gossip != nil {
		mgr.gossip.Update(current)
	}
}

// ErrNotJoined means that an idle server rejected a node because no operator has joined the server to that node's
// cluster. It also occurs briefly while a cluster forms.
var ErrNotJoined = errors.New("this server is not configured to join that cluster")

// checkGossip implements [GossipDelegate.CheckMerge]. It rejects nodes from another datacenter or cluster. An idle
// server also rejects members, unless it is being admitted or one of its contacts has reported their cluster.
func (mgr *Manager) checkGossip(ours, theirs []Node) error {
	self := mgr.describe()
	for _, n := range theirs {
		if err := mgr.querier.checkDatacenter(&n); err != nil {
			return err
		}
		if n.Cluster == 0 || !self.idle() {
			continue
		}
		expected := mgr.claimed.Load() || mgr.querier.contacts.anyReported(n.Cluster)
		if !expected {
			return ErrNotJoined
		}
	}
	return checkMerge(ours, theirs)
}
