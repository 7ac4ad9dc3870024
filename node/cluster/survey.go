package cluster

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"holdfast/kernel"
	"holdfast/transport"
)

var errForeignServer = errors.New("it belongs to a different or recovered cluster; to use that cluster, restart this client agent")

// clusterView is what members have reported to a node that is not a member. It is replaced, never modified.
type clusterView struct {
	cluster uint64 // 0 before the first response
	lineage kernel.Lineage
	applied uint64 // the log index of the member that reported it
	auth    bool
	members []Node
	// The remaining fields are for client agents. leaderless has the members that had no leader in the last survey.
	leaderless map[uint64]bool
	surveys    int
}

// ClusterRequiresAuth reports whether authentication is on in the cluster that this client agent or idle server has
// found, or might be. The result does not change while no member is reachable.
func (a *Agent) ClusterRequiresAuth() bool { return a.view.Load().auth }

// FoundCluster returns the identity of the cluster that this client agent or idle server has found. Its ID is 0 if there is none.
func (a *Agent) FoundCluster() transport.ClusterIdentity {
	v := a.view.Load()
	return transport.ClusterIdentity{Cluster: v.cluster, Lineage: v.lineage, FeatureLevel: kernel.BuildFeatureLevel}
}

// excludes reports whether a node belongs to no cluster or to a different one. A recovered cluster is a different one: it
// has the same ID and a new lineage.
func (v *clusterView) excludes(n *Node) bool {
	return n.Cluster == 0 || v.cluster != 0 && (n.Cluster != v.cluster || n.Lineage != v.lineage && v.lineage != kernel.Lineage{})
}

// with returns the view after a member's response, which is ignored if it is stale.
func (v clusterView) with(s *status) clusterView {
	known := v.cluster == s.Cluster
	if known && (len(s.Members) == 0 || v.lineage == s.Lineage && s.Applied < v.applied) {
		return v
	}
	auth := s.Auth || !s.Ready && (v.auth || !known)
	v.cluster, v.lineage, v.applied, v.auth, v.members = s.Cluster, s.Lineage, s.Applied, auth, slices.Clone(s.Members)
	return v
}

// survey queries nodes concurrently, and returns the responses by address.
func (a *Agent) survey(ctx context.Context, addrs []string) map[string]*status {
	return a.query(ctx, nil, addrs...).found
}

// resolve returns all addresses behind a list of "host:port".
func (a *Agent) resolve(ctx context.Context, entries ...string) (all []string) {
	for _, entry := range entries {
		addrs, _ := a.lookup(ctx, entry) // contact reports a name that does not resolve
		all = append(all, addrs...)
	}
	return all
}

// suggested returns the addresses of the other running servers in a list. Gossip can invent any number of them, so a long
// list is sampled.
func (a *Agent) suggested(gossiped []Node) (addrs []string) {
	for _, n := range gossiped {
		if n.Role == RoleServer && n.Status == Alive && n.PeerAddr != a.peerAddr() {
			addrs = append(addrs, n.PeerAddr)
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs[:min(len(addrs), kernel.MaxMembers)]
}

// exclusively runs f unless ctx ends first. It serializes the updates of the view.
func (a *Agent) exclusively(ctx context.Context, f func() error) error {
	select {
	case a.surveying <- struct{}{}:
		defer func() { <-a.surveying }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// refreshServers updates a client agent's list of servers. The list and its client URLs come only from members of the
// cluster that the agent found first, or of the cluster of joined, a node that an operator has just joined. It reports
// whether a member responded.
func (a *Agent) refreshServers(ctx context.Context, joined *status) (responded bool) {
	_ = a.exclusively(ctx, func() error {
		v, gossiped := *a.view.Load(), a.gossip.Nodes()
		switch {
		case joined != nil && joined.Cluster != 0:
			v = v.with(joined)
		case joined != nil && v.cluster == 0: // it is not a member either
			v.cluster, v.lineage, v.members, v.auth = joined.Found, joined.FoundLineage, joined.Members, true
		case v.cluster == 0 && a.JoinsAtStart() && !a.contacts.hasAgent():
			return nil // only the named nodes determine the cluster: see chooseCluster
		}
		running, leaderless := map[uint64]*status{}, map[uint64]bool{}
		ask := func(addrs []string) {
			for _, s := range a.survey(ctx, addrs) {
				if !v.excludes(&s.Node) {
					v, running[s.Member] = v.with(s), s
					if delete(leaderless, s.Member); s.NoLeader {
						leaderless[s.Member] = true
					}
				} else if s.Lineage != (kernel.Lineage{}) && slices.ContainsFunc(v.members, func(n Node) bool { return n.PeerAddr == s.PeerAddr }) {
					a.cfg.Log.Fault("ignoring server "+s.label(), errForeignServer)
				}
			}
		}
		ours := slices.DeleteFunc(slices.Clone(gossiped), func(n Node) bool { return v.excludes(&n) })
		if len(v.leaderless) == 0 {
			ask(membersToAsk(v.members, ours, v.surveys))
		}
		if len(v.leaderless)+len(leaderless) > 0 {
			ask(membersToAsk(v.members, nil, 0))
		}
		if len(running) == len(leaderless) { // a server that is cut off may not know the current members
			ask(a.resolve(ctx, slices.Concat(a.cfg.Join, a.cfg.RetryJoin)...))
		}
		if len(running) == len(leaderless) {
			ask(a.suggested(gossiped))
		}
		if ctx.Err() != nil {
			return nil // the servers have not failed
		}
		v.members, v.leaderless, v.surveys = slices.Clone(v.members), leaderless, v.surveys+1
		for i := range v.members {
			n := &v.members[i]
			n.Status = Failed
			if s := running[n.Member]; s != nil {
				n.observe(&s.Node)
			} else if g := n.in(ours); g != nil {
				n.observe(g)
			}
		}
		slices.SortFunc(v.members, func(a, b Node) int { return cmp.Compare(a.PeerAddr, b.PeerAddr) })
		a.view.Store(&v)
		responded = len(running) > 0
		return nil
	})
	return responded
}

// membersToAsk returns the addresses of all members that gossip does not report as alive, and of one that it does, in
// turn. So gossip saves requests, but cannot take a running server away from a client agent.
func membersToAsk(members, gossiped []Node, turn int) (addrs []string) {
	var alive []string
	for _, n := range members {
		if g := n.in(gossiped); g != nil && g.Status == Alive {
			alive = append(alive, n.PeerAddr)
		} else {
			addrs = append(addrs, n.PeerAddr)
		}
	}
	if len(alive) > 0 {
		addrs = append(addrs, alive[turn%len(alive)])
	}
	return addrs
}
