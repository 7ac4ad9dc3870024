package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/members"
	"holdfast/transport/latency"
)

// Nodes returns all nodes, sorted by name. Member names, IDs and addresses come from the log; statuses and non-members
// come from gossip. Members missing from gossip are queried directly.
func (mgr *Manager) Nodes() []Node {
	self := mgr.describe()
	local := mgr.Member()
	var others, members []Node
	if mgr.gossip != nil {
		others = slices.DeleteFunc(mgr.gossip.Nodes(), func(n Node) bool { return n.PeerAddr == self.PeerAddr })
	}

	switch {
	case local != nil:
		members = slices.DeleteFunc(local.nodes(), func(n Node) bool { return n.Member == self.Member })
		mgr.observeMembers(members, others)
	case mgr.cfg.Mode == Client:
		members = mgr.tracker.view.Load().members
	}

	nodes := append([]Node{self}, members...)
	others = slices.DeleteFunc(others, func(other Node) bool {
		return other.Member != 0 && slices.ContainsFunc(nodes, func(n Node) bool { return n.Member == other.Member })
	})
	nodes = append(nodes, others...)
	for i := range nodes {
		if local != nil && local.replica.MemberRemoved(nodes[i].Member) {
			nodes[i].Status = Left
		}
	}

	slices.SortFunc(nodes, func(a, b Node) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.PeerAddr, b.PeerAddr))
	})
	return nodes
}

// observeMembers sets each member's status from gossip, or by querying the member directly.
func (mgr *Manager) observeMembers(members, gossiped []Node) {
	var addrsToQuery []string
	for i := range members {
		member := &members[i]
		entry := member.findIn(gossiped)
		if entry != nil && len(member.ClientURLs) > 0 {
			member.observe(entry)
		} else {
			addrsToQuery = append(addrsToQuery, member.PeerAddr)
		}
	}

	responses := mgr.querier.survey(mgr.background, addrsToQuery)
	for i := range members {
		member := &members[i]
		s := responses[member.PeerAddr]
		if s != nil && s.Member == member.Member {
			member.Name = s.Name // the name may not be in the log yet
			member.observe(&s.Node)
		}
	}
}

// nodes returns the members in the log, with their status initialized to Failed.
func (m *Member) nodes() (nodes []Node) {
	table, _ := m.replica.Members() // works even without a leader
	id := m.mux.Identity()
	for _, member := range table {
		addr, err := hostPort(members.MainURL(member.PeerURLs))
		if err != nil {
			continue // the member has no address to report
		}
		nodes = append(nodes, Node{
			Name:       cmp.Or(member.Name, formatID(member.ID)),
			Role:       RoleServer,
			PeerAddr:   addr,
			Status:     Failed,
			Member:     member.ID,
			ClientURLs: member.ClientURLs,
			Cluster:    id.Cluster,
			Lineage:    id.Lineage,
		})
	}
	return nodes
}

// Self returns the metadata that this node advertises.
func (mgr *Manager) Self() Node { return mgr.describe() }

// UnavailableReason returns the reason why a client agent or idle server cannot serve requests.
func (mgr *Manager) UnavailableReason() string {
	if mgr.cfg.Mode == Client {
		return noServers
	}
	if mgr.bootstrapper.WaitsForBackup() && mgr.tracker.view.Load().cluster == 0 {
		return blockedByBackup
	}
	return NoCluster
}

// Datacenter returns the datacenter name, which is the same on all nodes of a cluster.
func (mgr *Manager) Datacenter() string { return mgr.cfg.datacenter() }

// Health returns the health of the cluster. A client agent queries the servers, and an idle server reports Unknown.
func (mgr *Manager) Health() health.Report {
	if m := mgr.Member(); m != nil {
		return m.replica.Health().Report()
	}
	if mgr.cfg.Mode == Client {
		return mgr.tracker.clientHealth()
	}
	return health.UnknownReport(mgr.UnavailableReason())
}

// FreshHealth returns the member's [health.Checker.FreshReport], which is not confirmed while another server is
// joining. A server that has lost its data is removed and then added again, and in between the remaining members look
// complete. The node must be a member.
func (mgr *Manager) FreshHealth() health.Report {
	m := mgr.Member()
	report := m.replica.Health().FreshReport()
	if !report.Confirmed || mgr.gossip == nil {
		return report
	}

	addrs := unlistedServerAddrs(mgr.gossip.Nodes(), report.Members)
	ctx, cancel := latency.WithTimeout(mgr.background, joiningTimeout)
	defer cancel()
	responses := mgr.querier.survey(ctx, addrs)
	for _, addr := range slices.Sorted(maps.Keys(responses)) {
		server := responses[addr]
		listed := slices.ContainsFunc(report.Members, func(h health.Member) bool { return h.ID == server.Member })
		if listed || server.Found != m.mux.Identity().Cluster {
			continue
		}
		if !server.Waits && !m.replica.MemberRemoved(server.Member) {
			report.AddJoining("server " + server.label())
		}
	}
	return report
}

// unlistedServerAddrs returns the addresses of up to kernel.MaxMembers servers in gossiped that are not among the
// reported members. It includes failed servers, because gossip may not have noticed a restart yet.
func unlistedServerAddrs(gossiped []Node, reported []health.Member) []string {
	var addrs []string
	for _, n := range gossiped {
		listed := slices.ContainsFunc(reported, func(h health.Member) bool { return h.Addr == n.PeerAddr })
		if n.Role == RoleServer && !listed && len(addrs) < kernel.MaxMembers {
			addrs = append(addrs, n.PeerAddr)
		}
	}
	return addrs
}

// joiningTimeout limits how long FreshHealth waits for servers that are not members. Some of them no longer exist.
const joiningTimeout = time.Second
