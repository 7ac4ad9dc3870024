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
		queryCtx, cancel := context.WithTimeout(ctx, queryTimeout)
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
	var listed []string
	for hadLeader := true; ctx.Err() == nil; wait.Sleep(ctx, moveRetryInterval) {
		m := mgr.Member()
		if m == nil {
			continue
		}
		hasLeader := m.replica.Status().LeaderID != 0
		announced := m.replica.Addresses().TakeAnnounced()
		stillLeaderless := !hasLeader && !hadLeader
		if stillLeaderless || len(announced) > 0 {
			seen, displaced, next, anyLeader := mgr.querier.queryMembers(ctx, m, append(announced, listed...))
			listed = next
			// Check again, because a leader may have been elected during the queries.
			leaderless := stillLeaderless && !anyLeader && m.replica.Status().LeaderID == 0
			m.replica.Addresses().NoteSightings(seen, displaced, leaderless)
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
	addrs = append(addrs, q.resolve(ctx, q.cfg.joinList()...)...)
	for _, i := range q.cfg.Initial {
		if addr, err := hostPort(i.peerURL()); err == nil {
			addrs = append(addrs, addr)
		}
	}
	if q.gossip != nil {
		addrs = append(addrs, q.sampleServers(q.gossip.Nodes())...)
	}
	configured := map[uint64]string{}
	for _, s := range m.replica.Servers() {
		configured[s.ID] = s.Addr
		addrs = append(addrs, s.Addr)
	}
	// Abandoned addresses often drop packets, which delays every round by this timeout.
	ctx, cancel := context.WithTimeout(ctx, max(queryTimeout/2, 2*q.cfg.Replica.ElectionTimeout))
	defer cancel()
	seenAt := map[uint64]string{}
	registered := map[uint64]members.LogPosition{}
	reached := map[string]bool{}
	for reply := range q.queryStatuses(ctx, addrs) {
		if reply.Err != nil {
			reached[reply.Addr] = transport.IsRefused(reply.Err)
			continue
		}
		reached[reply.Addr] = true
		s := reply.Value
		m.learnLineage(s)
		self := m.mux.Identity()
		for id, addr := range configured {
			if addr == reply.Addr && s.Member != id {
				displaced = append(displaced, id)
			}
		}
		foreign := s.Cluster != self.Cluster || s.Lineage != self.Lineage
		if foreign || s.Member == m.id {
			continue
		}
		anyLeader = anyLeader || !s.NoLeader
		for _, n := range s.Members {
			listed = append(listed, n.PeerAddr)
		}
		// If two nodes report the same member ID, prefer the node at the configured address.
		old, known := configured[s.Member]
		keepOld := seenAt[s.Member] == old || members.BecomesLoopback("http://"+s.PeerAddr, "http://"+old)
		if known && keepOld {
			continue
		}
		seenAt[s.Member] = s.PeerAddr
		registered[s.Member] = s.Registered
	}
	for _, id := range slices.Sorted(maps.Keys(seenAt)) {
		seen = append(seen, members.Sighting{
			Peer:       members.Peer{ID: id, Addr: seenAt[id]},
			Vacated:    reached[configured[id]],
			Registered: registered[id],
		})
	}
	return seen, displaced, listed, anyLeader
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
