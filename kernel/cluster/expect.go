package cluster

import (
	"context"
	"maps"
	"slices"
	"time"
)

// With --bootstrap-expect N the servers choose one among them, which makes a cluster of one. That
// cluster then adds the others as it adds every server. So one server alone writes the first
// configuration, and there is nothing on which servers with different views could disagree.
//
// They choose by support. A server that sees N idle servers with the same N supports the one with the
// lowest id. A server creates the cluster when it supports itself and N servers support it.
//
// Two of them cannot both do that while fewer than 2N servers run. Each would need N supporters, so one
// server would have supported both. But a server changes its support only after the one that it
// supported is gone, or supports another itself. And that one supports another only if it has not
// created a cluster. If it is to create one later, it does so under a new id, which nobody has supported
// before.
//
// One case is left: a server creates the cluster, and fails before any other has heard of that. Then N
// others may choose again. Nothing is lost by that, because the first one has served no client: see
// awaitExpected. When it returns, the two clusters refuse each other.

// supported returns the server that the server self should support, or 0 while there are too few.
func supported(self, current uint64, expect int, nodes []Node) uint64 {
	var lowest uint64
	count := 0
	for _, n := range nodes {
		if n.Role == RoleServer && n.Cluster != 0 && n.Status != Left {
			return 0 // there is a cluster, which adds this server, now or when its leader is back
		}
		if !n.idle() || n.Expect != expect {
			continue
		}
		count++
		if lowest == 0 || n.Member < lowest {
			lowest = n.Member
		}
	}
	if current != 0 && current != self && slices.ContainsFunc(nodes, func(n Node) bool {
		return n.Member == current && n.idle() && (n.Supports == 0 || n.Supports == current)
	}) {
		return current
	}
	if count < expect {
		return 0
	}
	return lowest
}

// countSupporters returns how many servers support the server self, which supports itself.
func countSupporters(self uint64, nodes []Node) int {
	count := 1
	for _, n := range nodes {
		if n.Member != self && n.idle() && n.Supports == self {
			count++
		}
	}
	return count
}

// expectServers creates the cluster if the expected servers have chosen this one. Only their own responses count. Gossip
// can delay the choice but not cause it: by reporting a cluster, or that a candidate that does not respond still runs.
func (a *Agent) expectServers(found map[string]*status, gossiped []Node) {
	if a.cfg.BootstrapExpect == 0 || a.view.Load().cluster != 0 { // gossip cannot hide a cluster that has responded
		return
	}
	candidates := map[string]Node{}
	for _, n := range gossiped {
		if last, ok := a.candidates[n.PeerAddr]; ok && n.Status == Alive {
			last.Supports = 0
			candidates[n.PeerAddr] = last
		}
	}
	for _, s := range found {
		candidates[s.PeerAddr] = s.Node
	}
	a.candidates = candidates
	clustered := slices.DeleteFunc(gossiped, func(n Node) bool { return n.Cluster == 0 || found[n.PeerAddr] != nil })
	// The report may be forged. But if it is true, creating a cluster would make two, so it never times out.
	if len(clustered) > 0 {
		a.warnf("bootstrap: gossip reports a cluster at %s, which does not respond; start that server, or restart all new servers if it does not exist", clustered[0].PeerAddr)
	}
	if !a.chooseCreator(slices.AppendSeq(append(clustered, a.describe()), maps.Values(candidates))) {
		return
	}
	if first, err := a.firstIdentity(); err == nil && a.claim() {
		a.admitted <- first
		a.logf("bootstrap: %d servers know each other, and this one creates the cluster", a.cfg.BootstrapExpect)
	}
}

// chooseCreator takes part in the choice. It reports whether this server is to create the cluster.
func (a *Agent) chooseCreator(nodes []Node) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := supported(a.id, a.supports, a.cfg.BootstrapExpect, nodes)
	if next == a.id && a.supports != 0 && a.supports != a.id {
		a.id, next = NewMemberID(), 0
	}
	a.supports = next
	return next == a.id && countSupporters(a.id, nodes) >= a.cfg.BootstrapExpect
}

// expectTime limits how long awaitExpected waits.
const expectTime = 10 * time.Second

// awaitExpected waits until a majority of the expected servers votes. Before that a write could be
// acknowledged that only one disk has.
func (a *Agent) awaitExpected(ctx context.Context, m *Member) {
	ctx, cancel := context.WithTimeout(ctx, expectTime)
	defer cancel()
	for len(m.replica.Voters()) < a.cfg.BootstrapExpect/2+1 && ctx.Err() == nil {
		pause(ctx, retryPause)
	}
}
