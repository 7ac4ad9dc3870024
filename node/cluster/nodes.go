package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/members"
)

// Nodes returns all nodes, sorted by name. Member names, IDs and addresses come from the log; statuses and non-members
// come from gossip. Members missing from gossip are queried directly.
func (a *Agent) Nodes() []Node {
	self := a.describe()
	m := a.Member()
	var others, members []Node
	if a.gossip != nil {
		others = slices.DeleteFunc(a.gossip.Nodes(), func(n Node) bool { return n.PeerAddr == self.PeerAddr })
	}
	switch {
	case m != nil:
		members = slices.DeleteFunc(m.nodes(), func(n Node) bool { return n.Member == self.Member })
		a.observeMembers(members, others)
	case a.cfg.Mode == Client:
		members = a.view.Load().members
	}
	nodes := append([]Node{self}, members...)
	others = slices.DeleteFunc(others, func(o Node) bool {
		return o.Member != 0 && slices.ContainsFunc(nodes, func(n Node) bool { return n.Member == o.Member })
	})
	nodes = append(nodes, others...)
	for i := range nodes {
		if m != nil && m.replica.MemberRemoved(nodes[i].Member) {
			nodes[i].Status = Left
		}
	}
	slices.SortFunc(nodes, func(a, b Node) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.PeerAddr, b.PeerAddr))
	})
	return nodes
}

// observeMembers sets each member's status from gossip, or by querying the member directly.
func (a *Agent) observeMembers(members, gossiped []Node) {
	var unknown []string
	for i := range members {
		if n := &members[i]; n.in(gossiped) != nil && len(n.ClientURLs) > 0 {
			n.observe(n.in(gossiped))
		} else {
			unknown = append(unknown, n.PeerAddr)
		}
	}
	found := a.prober.survey(a.background, unknown)
	for i := range members {
		if n, s := &members[i], found[members[i].PeerAddr]; s != nil && s.Member == n.Member {
			n.Name = s.Name // the name may not be in the log yet
			n.observe(&s.Node)
		}
	}
}

// nodes returns the members in the log, with their status initialized to Failed.
func (m *Member) nodes() (nodes []Node) {
	table, _ := m.replica.Members() // works even without a leader
	id := m.mux.Identity()
	for _, k := range table {
		addr, err := hostPort(members.MainURL(k.PeerURLs))
		if err != nil {
			continue // the member has no address to report
		}
		nodes = append(nodes, Node{
			Name:       cmp.Or(k.Name, formatID(k.ID)),
			Role:       RoleServer,
			PeerAddr:   addr,
			Status:     Failed,
			Member:     k.ID,
			ClientURLs: k.ClientURLs,
			Cluster:    id.Cluster,
			Lineage:    id.Lineage,
		})
	}
	return nodes
}

// in returns the entry in list with n's member ID and address, or nil.
func (n *Node) in(list []Node) *Node {
	if i := slices.IndexFunc(list, func(o Node) bool { return o.Member == n.Member && o.PeerAddr == n.PeerAddr }); i >= 0 {
		return &list[i]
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

// Self returns the metadata that this node advertises.
func (a *Agent) Self() Node { return a.describe() }

// UnavailableReason returns the reason why a client agent or idle server cannot serve requests.
func (a *Agent) UnavailableReason() string {
	if a.cfg.Mode == Client {
		return noServers
	}
	return NoCluster
}

// Datacenter returns the datacenter name, which is the same on all nodes of a cluster.
func (a *Agent) Datacenter() string { return a.cfg.datacenter() }

// Health returns the health of the cluster. A client agent queries the servers, and an idle server reports Unknown.
func (a *Agent) Health() health.Report {
	if m := a.Member(); m != nil {
		return m.replica.Health().Report()
	}
	if a.cfg.Mode == Client {
		return a.clientHealth()
	}
	return health.UnknownReport(NoCluster)
}

// FreshHealth returns the member's [health.Checker.FreshReport], which is not confirmed while another server is
// joining. A server that has lost its data is removed and then added again, and in between the remaining members look
// complete. The node must be a member.
func (a *Agent) FreshHealth() health.Report {
	m := a.Member()
	report := m.replica.Health().FreshReport()
	if !report.Confirmed || a.gossip == nil {
		return report
	}
	var addrs []string
	for _, n := range a.gossip.Nodes() {
		listed := slices.ContainsFunc(report.Members, func(h health.Member) bool { return h.Addr == n.PeerAddr })
		// Include failed servers, because gossip may not have noticed the restart yet.
		if n.Role == RoleServer && !listed && len(addrs) < kernel.MaxMembers {
			addrs = append(addrs, n.PeerAddr)
		}
	}
	ctx, cancel := context.WithTimeout(a.background, joiningTimeout)
	defer cancel()
	found := a.prober.survey(ctx, addrs)
	for _, addr := range slices.Sorted(maps.Keys(found)) {
		s := found[addr]
		listed := slices.ContainsFunc(report.Members, func(h health.Member) bool { return h.ID == s.Member })
		if s.Found == m.mux.Identity().Cluster && !listed && !s.Waits && !m.replica.MemberRemoved(s.Member) {
			report.AddJoining("server " + s.label())
		}
	}
	return report
}

// joiningTimeout limits how long FreshHealth waits for servers that are not members. Some of them no longer exist.
const joiningTimeout = time.Second
