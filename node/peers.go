package node

import (
	"cmp"
	"context"

	"holdfast/node/cluster"
	"holdfast/transport"
)

// Self returns the description of this node that is advertised to other nodes.
func (n *Node) Self() cluster.Node { return n.manager.Self() }

// Nodes lists all known servers and client agents, including this node.
func (n *Node) Nodes() []cluster.Node { return n.manager.Nodes() }

// Datacenter returns the name that all nodes of the cluster share. It may be called in any state.
func (n *Node) Datacenter() string { return cmp.Or(n.cfg.Datacenter, cluster.DefaultDatacenter) }

// Join connects this node to the node at the peer address addr, whose port defaults to 2380. If one of them is a member
// and the other an idle server, that server is added to the cluster. An idle server presents the caller's credentials
// to the cluster, and the error wraps [cluster.ErrNoConsent] if they are rejected.
func (n *Node) Join(ctx context.Context, c Caller, addr string) error {
	credential := cluster.Credential{Authorization: string(c.Authorization), NeedsTLS: c.OverTLS}
	return n.manager.Join(ctx, n.proposer(c), addr, credential)
}

// Leave removes this node from its cluster and closes Done. An error explains why the node is still a member. Done is
// closed even then, so the caller must be authorized beforehand.
func (n *Node) Leave(ctx context.Context, c Caller) error { return n.manager.Leave(ctx, n.proposer(c)) }

// ForceLeave removes an unreachable node, given its name, member ID or address. With prune the node also disappears
// from Nodes. The error is [cluster.ErrNoNode] if there is no such node. A client agent only updates its own list.
func (n *Node) ForceLeave(ctx context.Context, c Caller, name string, prune bool) error {
	return n.manager.ForceLeave(ctx, n.proposer(c), name, prune)
}

// Upstream describes the members to which a client agent proxies requests. Its methods are safe for concurrent use.
type Upstream interface {
	// ServerURLs returns the client URLs of the reachable members, preferring members that have a leader.
	ServerURLs() []string
	// ServerRuns reports whether the member with the given client URL is still alive.
	ServerRuns(url string) bool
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
