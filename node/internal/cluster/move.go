package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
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

// A member's address is the one in raft's configuration. Its flags change that address only if they differ from
// datadir.Identity.PeerURLs.

// unpins reports whether this member's peer URLs replace URLs that an operator has set with a member update. That
// requires a flag that the operator has changed. previous is datadir.Identity.PeerURLs.
func (c *Config) unpins(previous []string) bool {
	return !c.DefaultPeerURLs && len(previous) > 0 && !slices.Equal(c.PeerURLs, previous)
}

// advertisedAddr implements replica.Config.Advertised. A peer URL that the operator has changed applies even if it cannot be
// registered. Otherwise, the flags may be missing or obsolete, for example after a member update.
func (m *Member) advertisedAddr() string {
	switch {
	case !m.opened.Load():
		return "" // until compareFlags has run, a copy has the address of its original
	case m.cfg.unpins(m.identity.Get().PeerURLs):
		return m.cfg.peerAddr()
	default:
		return m.replica.Addr()
	}
}

// reasonToStay returns why this member must keep its registered URL instead of the one that it advertises, or "".
func (m *Member) reasonToStay(registeredURL string) string {
	if members.BecomesLoopback(m.cfg.peerURL(), registeredURL) { // usually indicates a missing flag
		return fmt.Sprintf("other hosts cannot reach %s; set --initial-advertise-peer-urls", m.cfg.peerURL())
	}
	if m.ownEntry().Pinned && !m.cfg.unpins(m.identity.Get().PeerURLs) {
		return fmt.Sprintf("it was set by 'member update'; to use %s instead, run 'holdfast member update' again", m.cfg.peerURL())
	}
	return ""
}

// beginMove makes this member use the peer URL that it advertises instead of its registered address, unless there is a
// reason to stay, and logs the decision. It fails if the member is a copy.
func (m *Member) beginMove(ctx context.Context, registeredAddr string) error {
	registeredURL := m.cfg.defaultPeerURL(registeredAddr)
	reason := m.reasonToStay(registeredURL)
	moving := reason == ""
	m.replica.Roster().SetMoving(moving)
	if err := m.checkNotCopy(ctx, registeredAddr); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	if moving {
		m.logf("peer URL: changed from %s to %s; notifying the cluster", registeredURL, m.cfg.peerURL())
	} else {
		m.warnf("peer URL: keeping this member's registered URL %s, because %s", registeredURL, reason)
	}
	return withDiskAdvice(m.identity.Update(func(id *datadir.Identity) { id.Moving = moving }))
}

// finishMove registers this member's new peer URLs, and waits until its own configuration is up to date. If the member
// stops before that, its next start repeats the move, but does not undo an update that followed the registration.
func (m *Member) finishMove(ctx context.Context) {
	announcing, stop := context.WithCancel(ctx)
	watchErr := make(chan error, 1)
	go func() {
		watchErr <- m.watchForOriginal(announcing)
		stop()
	}()
	settled := m.announceMove(announcing)
	stop()
	if err := <-watchErr; errors.Is(err, ErrCopy) {
		m.replica.StopServing()
		m.fatal(err)
		return
	}

	if settled {
		m.saveMove(ctx, func(id *datadir.Identity) { id.PeerURLs = m.cfg.PeerURLs })
	}
	for m.catchUp(ctx) != nil {
		if !wait.Sleep(ctx, moveRetryInterval) {
			return
		}
	}
	m.replica.Roster().SetMoving(false)
	m.saveMove(ctx, func(id *datadir.Identity) { id.Moving = false })
}

// saveMove records the progress of a move, and retries until ctx is canceled.
func (m *Member) saveMove(ctx context.Context, change func(*datadir.Identity)) {
	for ctx.Err() == nil {
		err := m.identity.Update(change)
		if err == nil {
			return
		}
		m.warnf("%v; retrying", err)
		wait.Sleep(ctx, moveRetryInterval)
	}
}

// announceMove announces this member's new peer URLs, and reports whether later starts must not repeat that. It
// retries until it learns of an update that takes precedence, as any later update does. Peers accept the announcement only from a member of the same
// lineage.
func (m *Member) announceMove(ctx context.Context) (settled bool) {
	unpin := m.cfg.unpins(m.identity.Get().PeerURLs)
	registered := m.ownEntry().PeerURLs
	lastWarning := ""
	for tries := 1; ctx.Err() == nil; tries++ {
		own := m.ownEntry()
		if own.Pinned && (!unpin || !slices.Equal(own.PeerURLs, registered)) {
			m.logf("peer URL: keeping this member's registered URL %s, because it was set by 'member update'",
				members.MainURL(own.PeerURLs))
			return unpin
		}
		queryCtx, cancel := latency.WithTimeout(ctx, latency.Extend(queryTimeout, m.replica.Latency()))
		err := m.replica.Mover().Announce(queryCtx, m.cfg.PeerURLs, unpin)
		cancel()
		if err == nil {
			return true
		}
		if ctx.Err() == nil && tries >= quietMoveAttempts && err.Error() != lastWarning {
			lastWarning = err.Error()
			m.warnf("peer URL: cannot register %s with the cluster yet: %v; retrying; if most members have moved, list their new addresses in --retry-join or --initial-cluster",
				m.cfg.peerURL(), err)
		}
		wait.Sleep(ctx, moveRetryInterval)
	}
	return false
}

// ownEntry returns this member's entry in the latest member table that it has, or the zero value.
func (m *Member) ownEntry() kernel.Member {
	table, _ := m.replica.Members()
	if i := slices.IndexFunc(table, func(k kernel.Member) bool { return k.ID == m.id }); i >= 0 {
		return table[i]
	}
	return kernel.Member{}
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
	logEnd := m.replica.Addresses().LogEnd()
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
		if isConfigured && seenAt[server.Member] == configuredAddr {
			continue
		}
		// A member that is not moving reports the address in its own configuration, which may be obsolete.
		if isConfigured && !server.Moving && !logEnd.Before(server.Registered) {
			if reply.Addr == configuredAddr {
				seenAt[server.Member] = configuredAddr
			}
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

// learnLineage adopts a peer's lineage in two cases in which this member cannot learn it from a leader.
//
// Its log may hold the lineage in an entry that it does not know to be committed. Peers that have the lineage deny it their
// votes, although it may be the only member whose log can win.
//
// Or this initial member has moved before receiving any entry. The leader cannot reach such a member, and rejects
// announcements without a lineage. Static members are excluded, because they get the same ID after losing their disk.
func (m *Member) learnLineage(from *status) {
	self := m.mux.Identity()
	if self.HasLineage() || from.Lineage == (kernel.Lineage{}) || from.Cluster != self.Cluster {
		return
	}
	listedAsNew := slices.ContainsFunc(from.Members, func(n Node) bool { return n.Member == m.id && len(n.ClientURLs) == 0 })
	movedWhileNew := m.cfg.Mode == Server && m.replica.Roster().Moving() && (len(from.Members) == 0 || listedAsNew)
	inOwnLog := m.replica.LoggedLineage() == from.Lineage
	if !inOwnLog && !movedWhileNew {
		return
	}
	if err := m.replica.AdoptLineage(from.Lineage); err != nil {
		m.warnf("%v; retrying", err)
	}
}
