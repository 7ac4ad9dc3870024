package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/transport"
	"holdfast/transport/peer"
)

var errForeignServer = errors.New(
	"it belongs to a different or recovered cluster; to use that cluster, restart this client agent")

// clusterView describes the cluster that a client agent or idle server has found: it has learned of the cluster from
// another node, but is not a member. A view is replaced, never modified.
type clusterView struct {
	cluster uint64 // 0 before the first response
	lineage kernel.Lineage
	applied uint64 // applied index of the reporting member
	auth    bool
	members []Node
	// The remaining fields are used by client agents. leaderless holds the members that had no leader in the last
	// survey.
	leaderless map[uint64]bool
	surveys    int
}

// viewTracker maintains the clusterView of a client agent or an idle server.
type viewTracker struct {
	cfg     *Config
	querier *querier

	view      atomic.Pointer[clusterView] // never nil
	surveying chan struct{}               // semaphore that serializes surveys
	cached    health.Cache
}

// ClusterRequiresAuth reports whether authentication may be enabled in the cluster that this client agent or idle
// server has found. The last result is retained while no member is reachable.
func (mgr *Manager) ClusterRequiresAuth() bool { return mgr.tracker.view.Load().auth }

// FoundCluster returns the identity of the cluster that this client agent or idle server has found. Its ID is 0 if
// there is none.
func (mgr *Manager) FoundCluster() transport.ClusterIdentity {
	return mgr.tracker.view.Load().identity()
}

func (v *clusterView) identity() transport.ClusterIdentity {
	return transport.ClusterIdentity{Cluster: v.cluster, Lineage: v.lineage, FeatureLevel: kernel.BuildFeatureLevel}
}

// excludes reports whether a node is outside this cluster. A recovered cluster has the same ID but a new lineage, and
// counts as a different cluster.
func (v *clusterView) excludes(n *Node) bool {
	switch {
	case n.Cluster == 0:
		return true
	case v.cluster == 0:
		return false
	case n.Cluster != v.cluster:
		return true
	}
	return v.lineage != (kernel.Lineage{}) && n.Lineage != v.lineage
}

// updatedWith returns the view updated with a member's response. Stale responses are ignored.
func (v clusterView) updatedWith(s *status) clusterView {
	known := v.cluster == s.Cluster
	older := v.lineage == s.Lineage && s.Applied < v.applied
	nothingNew := older || len(s.Members) == 0
	if known && nothingNew {
		return v
	}
	auth := s.Auth
	if !auth && !s.Ready {
		// The member cannot tell yet. Keep the last result, or assume that authentication is enabled.
		auth = v.auth || !known
	}
	v.cluster = s.Cluster
	v.lineage = s.Lineage
	v.applied = s.Applied
	v.auth = auth
	v.members = slices.Clone(s.Members)
	return v
}

// lock acquires the lock that serializes surveys, unless ctx is canceled first.
func (t *viewTracker) lock(ctx context.Context) error {
	select {
	case t.surveying <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t *viewTracker) unlock() { <-t.surveying }

// refreshServers updates a client agent's server list, and reports whether any member responded. It considers only
// the first cluster that it found. joined, if not nil, is a node that an operator has just joined, and
// selects the cluster.
func (t *viewTracker) refreshServers(ctx context.Context, joined *status) (responded bool) {
	if t.lock(ctx) != nil {
		return false
	}
	defer t.unlock()
	v := *t.view.Load()
	gossiped := t.querier.gossip.Nodes()
	switch {
	case joined != nil && joined.Cluster != 0:
		v = v.updatedWith(joined)
	case joined != nil && v.cluster == 0: // the joined node is not a member either
		v.cluster = joined.Found
		v.lineage = joined.FoundLineage
		v.members = joined.Members
		v.auth = true
	case v.cluster == 0 && len(t.cfg.joinList()) > 0 && !t.querier.contacts.hasAgent():
		return false // only the join addresses determine the cluster; see chooseCluster
	}
	running := map[uint64]*status{}
	leaderless := map[uint64]bool{}
	query := func(addrs []string) {
		for _, s := range t.querier.survey(ctx, addrs) {
			if v.excludes(&s.Node) {
				t.warnIfForeign(s, v.members)
				continue
			}
			v = v.updatedWith(s)
			running[s.Member] = s
			delete(leaderless, s.Member)
			if s.NoLeader {
				leaderless[s.Member] = true
			}
		}
	}
	ours := slices.DeleteFunc(slices.Clone(gossiped), func(n Node) bool { return v.excludes(&n) })
	if len(v.leaderless) == 0 {
		query(membersToQuery(v.members, ours, v.surveys))
	}
	if len(v.leaderless)+len(leaderless) > 0 {
		query(membersToQuery(v.members, nil, 0))
	}
	if len(running) == len(leaderless) { // a partitioned server may have a stale member list
		query(t.querier.resolve(ctx, t.cfg.joinList()...))
	}
	if len(running) == len(leaderless) {
		query(t.querier.sampleServers(gossiped))
	}
	if ctx.Err() != nil {
		return false // do not mark servers as failed because of cancellation
	}
	v.leaderless = leaderless
	v.surveys++
	v.members = withStatuses(v.members, running, ours)
	t.view.Store(&v)
	return len(running) > 0
}

// warnIfForeign logs a warning if a server outside the cluster responded at the address of a known member.
func (t *viewTracker) warnIfForeign(s *status, members []Node) {
	atMemberAddr := slices.ContainsFunc(members, func(n Node) bool { return n.PeerAddr == s.PeerAddr })
	if atMemberAddr && s.Lineage != (kernel.Lineage{}) {
		t.cfg.Log.WarnRecurring("ignoring server "+s.label(), errForeignServer)
	}
}

// withStatuses returns a copy of members, sorted by address. The status of each member comes from its response in
// running, or else from gossip.
func withStatuses(members []Node, running map[uint64]*status, gossiped []Node) []Node {
	members = slices.Clone(members)
	for i := range members {
		n := &members[i]
		n.Status = Failed
		if s := running[n.Member]; s != nil {
			n.observe(&s.Node)
		} else if g := n.findIn(gossiped); g != nil {
			n.observe(g)
		}
	}
	slices.SortFunc(members, func(a, b Node) int { return cmp.Compare(a.PeerAddr, b.PeerAddr) })
	return members
}

// membersToQuery returns the addresses of all members that gossip does not report as alive, plus one live member in
// rotation. Gossip thus reduces the number of requests, but cannot hide a running server from a client agent.
func membersToQuery(members, gossiped []Node, turn int) (addrs []string) {
	var alive []string
	for _, n := range members {
		if g := n.findIn(gossiped); g != nil && g.Status == Alive {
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

// ServerURLs returns the client URLs to which a client agent proxies requests. It prefers servers that have a leader,
// and falls back to all running servers. The result is empty on other nodes.
func (mgr *Manager) ServerURLs() []string {
	var all, withLeader []string
	leaderless := mgr.tracker.view.Load().leaderless
	for _, n := range mgr.tracker.servers() {
		all = append(all, n.ClientURLs...)
		if !leaderless[n.Member] {
			withLeader = append(withLeader, n.ClientURLs...)
		}
	}
	if len(withLeader) == 0 {
		return all
	}
	return withLeader
}

// ServerRuns reports whether url is the client URL of a running server known to this client agent, even one with no
// leader.
func (mgr *Manager) ServerRuns(url string) bool {
	return slices.ContainsFunc(mgr.tracker.servers(), func(n Node) bool { return slices.Contains(n.ClientURLs, url) })
}

// servers returns the running servers known to a client agent, sorted by address.
func (t *viewTracker) servers() []Node {
	if t.cfg.Mode != Client {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.view.Load().members), func(n Node) bool { return n.Status != Alive })
}

const noServers = "no known servers; run 'holdfast join ADDRESS' with a server's peer address"

// clientHealth returns the health of a client agent's cluster.
func (t *viewTracker) clientHealth() health.Report {
	return t.cached.Get(func() health.Report {
		h := t.healthOfServers()
		if warnings := t.cfg.Replica.Warnings; warnings != nil {
			h.Warn("client agent "+t.cfg.Name, warnings()...)
		}
		return h
	})
}

// healthOfServers queries all servers concurrently. It returns the first report from a server that is serving, because
// a client agent can proxy requests to any server.
func (t *viewTracker) healthOfServers() health.Report {
	var addrs []string
	for _, s := range t.servers() {
		addrs = append(addrs, s.PeerAddr)
	}
	if len(addrs) == 0 {
		return health.UnknownReport(noServers)
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	var last health.Report
	var lastErr error
	// Members of other clusters reject this identity.
	client := peer.Client{Network: t.cfg.Network, Identity: t.view.Load().identity()}
	for reply := range healthMethod.CallAll(ctx, client, addrs, struct{}{}) {
		switch {
		case reply.Err != nil:
			lastErr = reply.Err
		case reply.Value.Serves():
			return reply.Value
		default:
			last = reply.Value
		}
	}
	if last.State == "" {
		return health.UnknownReport(fmt.Sprintf("none of the %d known servers is reachable from client agent %s: %v",
			len(addrs), t.cfg.Name, lastErr))
	}
	return last
}
