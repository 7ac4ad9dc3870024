package node

import (
	"cmp"
	"context"
	"time"

	"holdfast/node/internal/cluster"
	"holdfast/node/internal/replica"
	"holdfast/transport"
)

type (
	// Info describes a server or a client agent, as it advertises itself to other nodes.
	Info = cluster.Node
	// Gossip discovers other nodes. Package gossip implements it.
	Gossip = cluster.Gossip
	// GossipConfig is what a node passes to Config.StartGossip.
	GossipConfig = cluster.GossipConfig
)

// Values of Info.Role.
const (
	RoleServer = cluster.RoleServer
	RoleClient = cluster.RoleClient // a client agent
)

// Values of Info.Status, which match Consul's.
const (
	Alive   = cluster.Alive
	Leaving = cluster.Leaving
	Left    = cluster.Left
	Failed  = cluster.Failed // stopped responding without leaving
)

// Errors returned by [Node.Join], [Node.Leave] and [Node.ForceLeave].
var (
	ErrNoConsent   = cluster.ErrNoConsent   // authentication is enabled, and root has not approved the new member
	ErrTwoClusters = cluster.ErrTwoClusters // the nodes belong to different clusters or datacenters
	ErrStillMember = cluster.ErrStillMember // this member is stopping, but could not leave its cluster
	ErrNoNode      = cluster.ErrNoNode      // no node has the given name
	ErrAlive       = cluster.ErrAlive       // the node to remove is still responding
)

// CheckPeer returns nil if the member at a peer address (host:port) responds to a query over the given network. Otherwise
// the error explains why not, such as a TLS setting or a key that differs.
func CheckPeer(ctx context.Context, network transport.Network, addr string) error {
	_, err := replica.QueryClusterInfo(ctx, network, addr)
	return err
}

// Self returns the description of this node that is advertised to other nodes.
func (n *Node) Self() Info { return n.manager.Self() }

// Nodes lists all known servers and client agents, including this node.
func (n *Node) Nodes() []Info { return n.manager.Nodes() }

// Datacenter returns the name that all nodes of the cluster share. It may be called in any state.
func (n *Node) Datacenter() string { return cmp.Or(n.cfg.Datacenter, DefaultDatacenter) }

// Join connects this node to the node at the peer address addr, whose port defaults to 2380. If one of them is a member
// and the other an idle server, that server is added to the cluster. An idle server presents the caller's credentials
// to the cluster, and the error wraps [ErrNoConsent] if they are rejected.
func (n *Node) Join(ctx context.Context, c Caller, addr string) error {
	credential := Credential{Authorization: string(c.Authorization), NeedsTLS: c.OverTLS}
	return n.manager.Join(ctx, n.proposer(c), addr, credential)
}

// Leave removes this node from its cluster and closes Done. An error explains why the node is still a member. Done is
// closed even then, so the caller must be authorized beforehand.
func (n *Node) Leave(ctx context.Context, c Caller) error { return n.manager.Leave(ctx, n.proposer(c)) }

// ForceLeave removes an unreachable node, given its name, member ID or address. With prune the node also disappears
// from Nodes. The error is [ErrNoNode] if there is no such node. A client agent only updates its own list.
func (n *Node) ForceLeave(ctx context.Context, c Caller, name string, prune bool) error {
	return n.manager.ForceLeave(ctx, n.proposer(c), name, prune)
}

// Upstream describes the members to which a client agent proxies requests. Its methods are safe for concurrent use.
type Upstream interface {
	// ServerURLs returns the client URLs of the running members.
	ServerURLs() []string
	// Latency returns the latency of the members, or of the network that leads to them if that is higher.
	Latency() time.Duration
	// FoundCluster returns the identity of the upstream cluster.
	FoundCluster() transport.ClusterIdentity
	// ClusterRequiresAuth reports whether authentication may be enabled, according to the last response from a member.
	ClusterRequiresAuth() bool
}

// Upstream returns the members of a client agent's cluster, or nil in any other state.
func (n *Node) Upstream() Upstream {
	if n.State() != ClientAgent {
		return nil
	}
	return n.manager
}
