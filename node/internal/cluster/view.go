package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

var errForeignServer = errors.New(
	"it belongs to a different or recovered cluster; to use that cluster, restart this client agent")

// clusterView describes the cluster that a client agent or idle server has found: it has learned of the cluster from
// another node, but is not a member. A view is replaced, never modified.
type clusterView struct {
	cluster uint64 // 0 before the first response
	lineage kernel.Lineage
	applied uint64        // applied index of the reporting member
	latency time.Duration // as measured by the reporting member
	auth    bool
	members []Node
	// The remaining fields are used by client agents. leaderless holds the members that had no leader in the last
	// survey.
	leaderless map[uint64]bool
	surveys    int
	// reused holds the addresses at which a server outside the cluster responded in the last survey. Such a server also
	// responds to gossip probes, so gossip keeps reporting the member that had the address as alive.
	reused []string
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

// Latency returns the latency that timeouts must allow for. A node that is not a member combines the members'
// measurement with its own distance from them.
func (mgr *Manager) Latency() time.Duration {
	if m := mgr.Member(); m != nil {
		return m.replica.Latency()
	}
	const minRoundTripsPerQuery = 3
	return max(mgr.tracker.view.Load().latency, mgr.querier.durations.Estimate(time.Now())/minRoundTripsPerQuery)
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
func (v clusterView) updatedWith(response *status) clusterView {
	isSameCluster := v.cluster == response.Cluster
	older := v.lineage == response.Lineage && response.Applied < v.applied
	nothingNew := older || len(response.Members) == 0
	if isSameCluster && nothingNew {
		return v
	}

	auth := response.Auth
	if !auth && !response.Ready {
		// The member cannot tell yet. Keep the last result, or assume that authentication is enabled.
		auth = v.auth || !isSameCluster
	}
	v.cluster = response.Cluster
	v.lineage = response.Lineage
	v.applied = response.Applied
	v.latency = response.Latency
	v.auth = auth
	v.members = slices.Clone(response.Members)
	return v
}

// verify checks that a survey has neither switched to another cluster nor returned to an older member list.
func (v *clusterView) verify(previous *clusterView) error {
	sameLineage := v.lineage == previous.lineage
	switch {
	case previous.cluster == 0:
		return nil
	case v.cluster != previous.cluster || (!sameLineage && previous.lineage != kernel.Lineage{}):
		return fmt.Errorf("cluster view: switched from %+v to %+v", previous.identity(), v.identity())
	case sameLineage && v.applied < previous.applied:
		return fmt.Errorf("cluster view: the applied index decreased from %d to %d", previous.applied, v.applied)
	}
	return nil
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
	view := *t.view.Load()
	gossiped := t.querier.gossip.Nodes()
	switch {
	case joined != nil && joined.Cluster != 0:
		view = view.updatedWith(joined)
	case joined != nil && view.cluster == 0: // the joined node is not a member either
		view.cluster = joined.Found
		view.lineage = joined.FoundLineage
		view.members = joined.Members
		view.auth = true // assume that it is enabled until a member responds
	case view.cluster == 0 && len(t.cfg.joinList()) > 0 && !t.querier.contacts.hasAgent():
		return false // only the join addresses determine the cluster; see chooseCluster
	}
	gossipedMembers := slices.DeleteFunc(slices.Clone(gossiped), func(n Node) bool { return view.excludes(&n) })
	gossipedMembers = withoutAddrs(gossipedMembers, view.reused)

	// Start with as few queries as possible, and widen the search while members report that they have no leader.
	survey := &serverSurvey{view: view, running: map[uint64]*status{}, leaderless: map[uint64]bool{}}
	hadLeaderless := len(view.leaderless) > 0
	if !hadLeaderless {
		t.extendSurvey(ctx, survey, membersToQuery(view.members, gossipedMembers, view.surveys))
	}
	if hadLeaderless || len(survey.leaderless) > 0 {
		allMembers := membersToQuery(survey.view.members, nil /* gossiped */, 0 /* turn */)
		t.extendSurvey(ctx, survey, allMembers)
	}
	if !survey.anyHasLeader() { // a partitioned server may have a stale member list
		t.extendSurvey(ctx, survey, t.querier.resolve(ctx, t.cfg.joinList()...))
	}
	if !survey.anyHasLeader() {
		t.extendSurvey(ctx, survey, t.querier.sampleServers(gossiped))
	}
	if ctx.Err() != nil {
		return false // do not mark servers as failed because of cancellation
	}

	updated := survey.view
	updated.leaderless = survey.leaderless
	updated.reused = survey.reused
	updated.surveys++
	updated.members = withStatuses(updated.members, survey.running, withoutAddrs(gossipedMembers, survey.reused))
	invariant.Check(func() error { return updated.verify(&view) })
	t.view.Store(&updated)
	return len(survey.running) > 0
}

// withoutAddrs removes the nodes with the given peer addresses from a list, in place.
func withoutAddrs(nodes []Node, addrs []string) []Node {
	return slices.DeleteFunc(nodes, func(n Node) bool { return slices.Contains(addrs, n.PeerAddr) })
}

// serverSurvey collects the responses during one call of refreshServers.
type serverSurvey struct {
	view       clusterView        // updated with each response
	running    map[uint64]*status // the members that responded, by ID
	leaderless map[uint64]bool    // those of them that have no leader
	reused     []string           // see clusterView
}

func (s *serverSurvey) anyHasLeader() bool { return len(s.running) > len(s.leaderless) }

// extendSurvey queries the servers at addrs, and adds the responses of this cluster's members to survey.
func (t *viewTracker) extendSurvey(ctx context.Context, survey *serverSurvey, addrs []string) {
	for _, server := range t.querier.survey(ctx, addrs) {
		if survey.view.excludes(&server.Node) {
			survey.reused = append(survey.reused, server.PeerAddr, server.dialed)
			t.warnIfForeign(server, survey.view.members)
			continue
		}

		survey.view = survey.view.updatedWith(server)
		survey.running[server.Member] = server
		if server.NoLeader {
			survey.leaderless[server.Member] = true
		} else {
			delete(survey.leaderless, server.Member)
		}
	}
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
		member := &members[i]
		member.Status = Failed
		if response := running[member.Member]; response != nil {
			member.observe(&response.Node)
		} else if entry := member.findIn(gossiped); entry != nil {
			member.observe(entry)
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
		entry := n.findIn(gossiped)
		if entry != nil && entry.Status == Alive {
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

// ServerURLs returns the client URLs of the running servers known to a client agent. The result is empty on other
// nodes.
func (mgr *Manager) ServerURLs() (urls []string) {
	for _, n := range mgr.tracker.servers() {
		urls = append(urls, n.ClientURLs...)
	}
	return urls
}

// servers returns the running servers known to a client agent, sorted by address.
func (t *viewTracker) servers() []Node {
	if t.cfg.Mode != Client {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.view.Load().members), func(n Node) bool { return n.Status != Alive })
}

const noServers = "no known servers; run 'holdfast join --endpoints URL ADDRESS' with this node's client URL and a server's peer address"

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

	ctx, cancel := latency.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	var lastReport health.Report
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
			lastReport = reply.Value
		}
	}

	anyResponded := lastReport.State != ""
	if !anyResponded {
		return health.UnknownReport(fmt.Sprintf("none of the %d known servers is reachable from client agent %s: %v",
			len(addrs), t.cfg.Name, lastErr))
	}
	return lastReport
}
