package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"unicode"
	"unicode/utf8"

	"holdfast/kernel"
)

// Gossip tells each node which others there are. It only suggests: any node, including a client agent, can
// gossip anything about any other. Its methods may be called from any goroutine.
type Gossip interface {
	// Join contacts the node at addr, "host:port", and through it all that it knows. If GossipConfig.Check rejects
	// them, the error wraps ErrTwoClusters or ErrNotJoined.
	Join(ctx context.Context, addr string) error
	// Nodes returns all known nodes, this one included, in any order.
	Nodes() []Node
	// Update changes what the others know about this node.
	Update(self Node)
	// Forget removes a node that does not answer.
	Forget(peerAddr string)
	// Leave tells the others that this node leaves. It returns when one of them knows.
	Leave() error
	// Close stops the gossip. The others notice that after a few seconds.
	Close() error
}

// GossipConfig is what a Gossip needs of this package.
type GossipConfig struct {
	Self Node
	// Streams accepts the connections of other nodes. Dial connects to them.
	Streams net.Listener
	Dial    func(ctx context.Context, addr string) (net.Conn, error)
	// Check returns an error if the nodes on the two sides of a join must not be joined.
	Check func(ours, theirs []Node) error
	// Changed is called after each change of the nodes. It does not block.
	Changed func()
	Logf    func(format string, args ...any)
}

// Role is what a node does.
type Role string

// The roles.
const (
	RoleServer Role = "server"
	RoleClient Role = "client" // a client agent: it stores nothing
)

// NodeStatus is what gossip knows about the state of a node. The numbers are Consul's.
type NodeStatus int

// The states of a node.
const (
	Alive NodeStatus = iota + 1
	Leaving
	Left
	Failed // it did not say that it leaves, and does not answer
)

// String returns Consul's word.
func (s NodeStatus) String() string {
	return map[NodeStatus]string{Alive: "alive", Leaving: "leaving", Left: "left", Failed: "failed"}[s]
}

// Node is what a node tells the others about itself. Its peer address identifies it.
type Node struct {
	Name     string
	Role     Role
	PeerAddr string // host:port of its peer port
	Status   NodeStatus
	// Member is the member id of a server. It is drawn before the server belongs to a cluster.
	Member uint64
	// ClientURLs are not gossiped.
	ClientURLs []string
	// Cluster and Lineage are zero without a cluster.
	Cluster uint64
	Lineage kernel.Lineage
	// Bootstrap says that the server was started with --bootstrap.
	Bootstrap bool
	// Expect is the value of --bootstrap-expect.
	Expect int
	// Datacenter is Config.Datacenter. Empty stands for DefaultDatacenter.
	Datacenter string
	// Build is the version of the program.
	Build string
}

// Validate returns an error if the strings of a node that came from the network are unsafe to log or display.
func (n *Node) Validate() error {
	for _, text := range []string{n.Name, n.PeerAddr, n.Build, n.Datacenter} {
		if len(text) > maxNodeTextBytes || strings.ContainsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == utf8.RuneError || !unicode.IsGraphic(r) }) {
			return fmt.Errorf("node %.64q: %.64q is too long, or contains spaces or control characters", n.PeerAddr, text)
		}
	}
	if _, _, err := net.SplitHostPort(n.PeerAddr); err != nil {
		return fmt.Errorf("node %.64q: %w", n.PeerAddr, err)
	}
	return nil
}

// maxNodeTextBytes limits each string of a Node.
const maxNodeTextBytes = 512

// idle reports whether a node is a server without a cluster.
func (n *Node) idle() bool { return n.Role == RoleServer && n.Cluster == 0 && n.Status == Alive }

// ErrTwoClusters says that two nodes belong to different clusters.
var ErrTwoClusters = errors.New("clusters cannot be merged")

// checkMerge returns an error if there are two clusters among the nodes of both sides of a join. Both
// sides look at the same nodes, so both refuse.
func checkMerge(ours, theirs []Node) error {
	for _, a := range ours {
		for _, b := range theirs {
			if a.Cluster == 0 || b.Cluster == 0 || sameCluster(&a, &b) {
				continue
			}
			return fmt.Errorf("%w: %s belongs to cluster %s, and %s belongs to cluster %s; stop the node whose data you do not need, remove raft/ from its --data-dir, start it without --bootstrap, and join again",
				ErrTwoClusters, a.label(), a.cluster(&b), b.label(), b.cluster(&a))
		}
	}
	return nil
}

// sameCluster compares the clusters of two members. A member without a lineage has just started.
func sameCluster(a, b *Node) bool {
	var none kernel.Lineage
	return a.Cluster == b.Cluster && (a.Lineage == b.Lineage || a.Lineage == none || b.Lineage == none)
}

// cluster describes the cluster of a node so that it differs from that of another one. A recovered cluster keeps its id.
func (n *Node) cluster(other *Node) string {
	if n.Cluster == other.Cluster {
		return fmt.Sprintf("%x (lineage %v)", n.Cluster, n.Lineage)
	}
	return fmt.Sprintf("%x", n.Cluster)
}

func (n *Node) label() string { return fmt.Sprintf("%s at %s", n.Name, n.PeerAddr) }
