package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport"
	"holdfast/transport/latency"
)

// moveRetryInterval is the delay between announcements of a new address.
const moveRetryInterval = 500 * time.Millisecond

// quietMoveAttempts is the number of announcements before a failure is logged. Early failures are normal, because the
// leader must first detect that the old address is unresponsive.
const quietMoveAttempts = 5

// acceptMove reports whether this member should replace its registered peer URL with the one that it now advertises,
// and logs the decision. A change to a loopback address is ignored, because it usually indicates a missing flag.
func (m *Member) acceptMove(registeredURL string) bool {
	if members.BecomesLoopback(m.cfg.peerURL(), registeredURL) {
		m.warnf("peer URL: keeping this member's registered URL %s, because other hosts cannot reach %s; set --initial-advertise-peer-urls",
			registeredURL, m.cfg.peerURL())
		return false
	}
	m.logf("peer URL: changed from %s to %s; notifying the cluster", registeredURL, m.cfg.peerURL())
	return true
}

// announceMove announces this member's new peer URL until it appears in raft's configuration. Peers accept the
// announcement only from a member of the same lineage.
func (m *Member) announceMove(ctx context.Context) {
	self := members.Peer{ID: m.id, Addr: m.cfg.peerAddr()}
	lastWarning := ""
	for tries := 1; !slices.Contains(m.replica.Servers(), self) && ctx.Err() == nil; tries++ {
		queryCtx, cancel := latency.WithTimeout(ctx, latency.Extend(queryTimeout, m.replica.Latency()))
		err := m.replica.Mover().Announce(queryCtx, m.cfg.PeerURLs)
		cancel()
		failed := err != nil && ctx.Err() == nil
		if failed && tries >= quietMoveAttempts && err.Error() != lastWarning {
			lastWarning = err.Error()
			m.warnf("peer URL: cannot register %s with the cluster yet: %v; retrying; if most members have moved, list their new addresses in --retry-join or --initial-cluster",
				m.cfg.peerURL(), err)
		}
		wait.Sleep(ctx, moveRetryInterval)
	}
}

// locateMembers searches for members whose address has changed, until ctx is canceled. It searches while there is no
// leader, and after a member announces a new address.
func (mgr *Manager) locateMembers(ctx context.Context) {
	var listedAddrs []string // from the member lists in the previous search
	hadLeader := true
	for ; ctx.Err() == nil; wait.Tick(ctx, moveRetryInterval) {
		member := mgr.Member()
		if member == nil {
			continue
		}

		hasLeader := member.replica.Status().LeaderID != 0
		announced := member.replica.Addresses().TakeAnnounced()
		stillLeaderless := !hasLeader && !hadLeader
		if stillLeaderless || len(announced) > 0 {
			seen, displaced, listed, anyLeader := mgr.querier.queryMembers(ctx, member, append(announced, listedAddrs...))
			listedAddrs = listed
			// Check again, because a leader may have been elected during the queries.
			leaderless := stillLeaderless && !anyLeader && member.replica.Status().LeaderID == 0
			member.replica.Addresses().NoteSightings(seen, displaced, leaderless)
		}
		hadLeader = hasLeader
	}
}

// queryMembers queries addrs and the addresses from flags, gossip and raft's configuration. It returns the members that
// responded, the members whose configured address another node now uses, the addresses in the responders' member lists,
// and whether any responder has a leader.
func (q *querier) queryMembers(
	ctx context.Context, m *Member, addrs []string,
) (seen []members.Sighting, displaced []uint64, listed []string, anyLeader bool) {
	addrs = append(addrs, q.possibleMemberAddrs(ctx)...)
	configured := map[uint64]string{}
	for _, server := range m.replica.Servers() {
		configured[server.ID] = server.Addr
		addrs = append(addrs, server.Addr)
	}

	// Abandoned addresses often drop packets, which delays every round by this timeout.
	ctx, cancel := latency.WithTimeout(ctx, max(queryTimeout/2, 2*q.cfg.Replica.ElectionTimeout))
	defer cancel()
	seenAt := map[uint64]string{}
	registered := map[uint64]members.LogPosition{}
	hostResponded := map[string]bool{}
	for reply := range q.queryStatuses(ctx, addrs) {
		if reply.Err != nil {
			hostResponded[reply.Addr] = transport.IsRefused(reply.Err)
			continue
		}
		hostResponded[reply.Addr] = true
		server := reply.Value
		m.learnLineage(server)
		self := m.mux.Identity()
		for id, addr := range configured {
			if addr == reply.Addr && server.Member != id {
				displaced = append(displaced, id)
			}
		}

		foreign := server.Cluster != self.Cluster || server.Lineage != self.Lineage
		if foreign || server.Member == m.id {
			continue
		}
		anyLeader = anyLeader || !server.NoLeader
		for _, n := range server.Members {
			listed = append(listed, n.PeerAddr)
		}

		// If two nodes report the same member ID, prefer the node at the configured address.
		configuredAddr, isConfigured := configured[server.Member]
		seenAtConfiguredAddr := seenAt[server.Member] == configuredAddr
		movesToLoopback := members.BecomesLoopback("http://"+server.PeerAddr, "http://"+configuredAddr)
		if isConfigured && (seenAtConfiguredAddr || movesToLoopback) {
			continue
		}
		seenAt[server.Member] = server.PeerAddr
		registered[server.Member] = server.Registered
	}

	for _, id := range slices.Sorted(maps.Keys(seenAt)) {
		seen = append(seen, members.Sighting{
			Peer:       members.Peer{ID: id, Addr: seenAt[id]},
			Vacated:    hostResponded[configured[id]],
			Registered: registered[id],
		})
	}
	return seen, displaced, listed, anyLeader
}

// possibleMemberAddrs returns the addresses at which the flags or gossip suggest that a member may be running.
func (q *querier) possibleMemberAddrs(ctx context.Context) []string {
	addrs := q.resolve(ctx, q.cfg.joinList()...)
	for _, initial := range q.cfg.Initial {
		if addr, err := hostPort(initial.peerURL()); err == nil {
			addrs = append(addrs, addr)
		}
	}
	if q.gossip != nil {
		addrs = append(addrs, q.sampleServers(q.gossip.Nodes())...)
	}
	return addrs
}

// learnLineage adopts a peer's lineage if this initial member moved before receiving any entry. The leader cannot reach
// such a member, and rejects announcements without a lineage. Static members are excluded, because they get the same ID
// after losing their disk.
func (m *Member) learnLineage(from *status) {
	self := m.mux.Identity()
	if m.cfg.Mode != Server || !m.moved {
		return
	}
	hasLineage := self.Lineage != (kernel.Lineage{})
	if hasLineage || from.Cluster != self.Cluster {
		return
	}
	listedAsNew := slices.ContainsFunc(from.Members, func(n Node) bool { return n.Member == m.id && len(n.ClientURLs) == 0 })
	if len(from.Members) > 0 && !listedAsNew {
		return
	}
	if err := m.replica.AdoptLineage(from.Lineage); err != nil {
		m.warnf("%v; retrying", err)
	}
}
