package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/guard"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
)

// identifyInitial returns the identity and initial configuration of a new member of a static cluster. It fails if a
// peer reports that the member has run before.
func identifyInitial(ctx context.Context, cfg *Config) (id datadir.Identity, err error) {
	var voters []members.Peer
	for _, initial := range cfg.Initial {
		addr, err := hostPort(initial.peerURL())
		if err != nil {
			return id, err
		}
		voters = append(voters, members.Peer{ID: formation.StaticMemberID(initial.peerURL(), cfg.Token), Addr: addr})
	}
	self := formation.StaticMemberID(cfg.peerURL(), cfg.Token)
	if !slices.ContainsFunc(voters, func(v members.Peer) bool { return v.ID == self }) {
		return id, fmt.Errorf("start: --initial-cluster does not include this member's peer URL %s; list every member",
			cfg.peerURL())
	}
	id = formation.NewIdentity(self, voters)
	return id, checkNotBootstrapped(ctx, cfg, id)
}

// otherClusterPause is the delay between queries to a peer that belongs to another cluster.
const otherClusterPause = 500 * time.Millisecond

// logOtherCluster logs that the initial member at addr belongs to the cluster theirs.
func (c *Config) logOtherCluster(self datadir.Identity, addr string, theirs uint64) {
	what := fmt.Sprintf("start: waiting for %s, which %v", addr, ErrOtherCluster)
	advice := "use the same values on all members of a new cluster; if the others were restored, restore the same snapshot here; or add this member to that cluster and start it with --initial-cluster-state existing"
	source := "--initial-cluster and --initial-cluster-token"
	if self.Restored {
		advice = "stop all members that have the old data, and restore the same file with the same --initial-cluster and --initial-cluster-token on each"
		source = "the restored snapshot and member list"
	}
	c.Log.WarnRecurring(what, fmt.Sprintf("its cluster ID is %x, but the ID derived from %s is %x; %s",
		theirs, source, self.Cluster, advice))
}

// errBootstrapped returns the error for a member that has no log but is known to the peer at addr. Reusing its old ID
// could let it vote twice in a term.
func (c *Config) errBootstrapped(self datadir.Identity, addr string) error {
	if self.Restored {
		return fmt.Errorf("start: %s: member %016x was restored again, but %s reports that it has already run since the same restore: %w; to replace this member, run 'holdfast member remove %016x', add it again, and start it without member/; to restore the whole cluster again, stop and restore all members first",
			c.DataDir, self.Member, addr, ErrBootstrapped, self.Member)
	}
	return fmt.Errorf("start: %s: member %016x has no log in this directory, but %s reports that it was already initialized: %w; run 'holdfast member remove %016x', then add it again; if the other members have no quorum, see docs/guides/disaster.md",
		c.DataDir, self.Member, addr, ErrBootstrapped, self.Member)
}

// checkNotBootstrapped queries the peers and returns an error if this member has run before.
//
// The response of an up-to-date peer is authoritative. A peer that has a log but no leader cannot
// determine which entries are committed, so the query is retried, and startup fails after
// BootstrapTimeout. If no peer responds, the member is assumed to be new, as is usual when a cluster
// first starts. A member whose data was removed from its directory first gives its peers time to start.
//
// The leader of a new cluster adds all initial members immediately. If this member is still missing after
// BootstrapTimeout, startup fails, because it could form a second, empty cluster with the same ID together
// with other excluded members.
//
// A member waits without a limit while a peer belongs to another cluster, as it does when machines are rebuilt or
// restored one at a time, and for BootstrapTimeout after that peer has stopped. Members that were emptied by mistake
// therefore form no cluster while the one with the data runs or restarts. A restored member has the data, and waits only
// while the other cluster has a leader.
func checkNotBootstrapped(ctx context.Context, cfg *Config, self datadir.Identity) error {
	id := self.Member
	foreignAt := map[string]time.Time{} // when each peer last responded for a cluster that this member must wait for
	deadline := time.Now().Add(cfg.bootstrapTimeout())
	var awaitPeersUntil time.Time
	if !self.Restored && datadir.HadMember(cfg.DataDir) {
		awaitPeersUntil = time.Now().Add(cfg.bootstrapTimeout() / 2)
	}
	for {
		allResponded := true
		staleAt := ""    // address of a peer that is not up to date
		unlistedAt := "" // address of a peer whose member table lacks this member
		for _, other := range self.Voters {
			if other.ID == id {
				continue
			}
			info, err := cfg.queryClusterInfo(ctx, other.Addr)
			if err != nil {
				allResponded = false // the peer may not have started yet
				continue
			}
			delete(foreignAt, other.Addr)
			if info.ClusterID != self.Cluster {
				if !self.Restored || info.Freshness == replica.UpToDate {
					foreignAt[other.Addr] = time.Now()
					cfg.logOtherCluster(self, other.Addr, info.ClusterID)
				}
				continue
			}
			ownIndex := slices.IndexFunc(info.Members, func(k kernel.Member) bool { return k.ID == id })
			switch {
			case ownIndex >= 0 && len(info.Members[ownIndex].ClientURLs) > 0:
				return cfg.errBootstrapped(self, other.Addr)
			case info.Freshness == replica.UpToDate && ownIndex >= 0:
				return nil
			case info.Freshness == replica.UpToDate:
				if cfg.wasRemoved(ctx, other.Addr, id) {
					return cfg.errRemoved(id)
				}
				unlistedAt = other.Addr
			case info.Freshness == replica.Behind:
				staleAt = other.Addr
			}
		}
		if err := ctx.Err(); err != nil { // canceled queries do not show that the peers are down
			return fmt.Errorf("start: query peers: %w", err)
		}
		maps.DeleteFunc(foreignAt, func(_ string, at time.Time) bool { return time.Since(at) > cfg.bootstrapTimeout() })
		if len(foreignAt) > 0 || !allResponded && time.Now().Before(awaitPeersUntil) {
			wait.Sleep(ctx, otherClusterPause)
			deadline = time.Now().Add(cfg.bootstrapTimeout())
			continue
		}
		if staleAt == "" && unlistedAt == "" {
			return nil
		}
		if time.Now().After(deadline) {
			if unlistedAt != "" {
				return fmt.Errorf("start: %s: member %016x is %w at %s; add it to that cluster first, then start it with --initial-cluster-state existing",
					cfg.DataDir, id, ErrNotMember, unlistedAt)
			}
			return fmt.Errorf("start: %s: member %016x has no log in this directory, and %s cannot confirm that it is a new member: %w; start the other members first",
				cfg.DataDir, id, staleAt, ErrUnverified)
		}
		wait.Sleep(ctx, retryPause)
	}
}

// queryClusterInfo asks the peer at addr about its cluster.
func (c *Config) queryClusterInfo(ctx context.Context, addr string) (replica.ClusterInfo, error) {
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return replica.QueryClusterInfo(ctx, c.Network, addr)
}

// wasRemoved reports whether the peer at addr confirms that a member was removed.
func (c *Config) wasRemoved(ctx context.Context, addr string, id uint64) bool {
	ctx, cancel := latency.WithTimeout(ctx, queryTimeout)
	defer cancel()
	removal, err := guard.QueryRemoval(ctx, c.anonymousClient(), addr, id)
	return err == nil && removal != guard.NotRemoved
}

// identifyExisting returns the identity of a new member of an existing cluster. It waits up to
// BootstrapTimeout while the cluster is unreachable or has no leader.
func identifyExisting(ctx context.Context, cfg *Config) (datadir.Identity, error) {
	deadline := time.Now().Add(cfg.bootstrapTimeout())
	for {
		id, err := queryExisting(ctx, cfg)
		if !errors.Is(err, ErrUnverified) || time.Now().After(deadline) {
			return id, err
		}
		wait.Sleep(ctx, retryPause)
		if err := ctx.Err(); err != nil {
			return id, fmt.Errorf("start: query peers: %w", err)
		}
	}
}

// queryExisting queries an existing cluster for the ID under which this member was added. It trusts only up-to-date
// peers. A stale peer may not have learned that this member has already run and voted, or may still list a removed
// member with the same peer URL.
func queryExisting(ctx context.Context, cfg *Config) (id datadir.Identity, err error) {
	var failures []string
	anyStale, anyUnlisted := false, false
	for _, initial := range cfg.Initial {
		addr, err := hostPort(initial.peerURL())
		if err != nil {
			return id, err
		}
		if hasAddr(cfg.PeerURLs, addr) {
			continue
		}
		info, err := cfg.queryClusterInfo(ctx, addr)
		if err != nil {
			failures = append(failures, err.Error())
			continue
		}
		ownIndex := slices.IndexFunc(info.Members, func(k kernel.Member) bool { return hasPeerURL(&k, cfg.peerURL()) })
		switch {
		case info.Freshness != replica.UpToDate:
			anyStale = true
			failures = append(failures, addr+" has no leader")
		case ownIndex >= 0 && len(info.Members[ownIndex].ClientURLs) > 0:
			return id, cfg.errBootstrapped(datadir.Identity{Member: info.Members[ownIndex].ID}, addr)
		case ownIndex >= 0:
			return datadir.Identity{Member: info.Members[ownIndex].ID, Cluster: info.ClusterID, Lineage: info.Lineage}, nil
		default:
			anyUnlisted = true
			failures = append(failures, fmt.Sprintf("%s has no member with peer URL %s", addr, cfg.peerURL()))
		}
	}

	cause, advice := ErrUnverified, "start the other members first, or correct their peer URLs in --initial-cluster"
	switch {
	case len(failures) == 0:
		return id, errors.New("start: --initial-cluster-state existing: --initial-cluster lists no other members; list the current members of the cluster")
	case anyStale:
		advice = "start a majority of the other members first"
	case anyUnlisted:
		cause, advice = ErrNotMember, "add this member first with 'holdfast member add', using its advertised peer URL"
	}
	return id, fmt.Errorf("start: --initial-cluster-state existing: %w: %s; %s",
		cause, strings.Join(failures, ", "), advice)
}

// DefaultToken is the default of --initial-cluster-token.
const DefaultToken = "holdfast-cluster"

// compareFlags compares the flags of a restarted member with its log. Several flags apply only to
// the first start, but scripts typically pass them every time, so a mismatch is logged and ignored.
//
// If the name and peer URL match another member of the cluster, the wrong data directory was
// specified, and startup fails.
func (m *Member) compareFlags(id datadir.Identity) error {
	var memberURLs []string
	addr := "" // this member's registered address
	for _, server := range m.replica.Servers() {
		memberURLs = append(memberURLs, m.cfg.defaultPeerURL(server.Addr))
		if server.ID == id.Member {
			addr = server.Addr
		}
	}

	if addr == "" {
		return nil // no leader has replicated the configuration yet
	}
	registeredURL := m.cfg.defaultPeerURL(addr)
	elsewhere := !hasAddr(m.cfg.PeerURLs, addr)
	changed := !slices.Equal(m.cfg.PeerURLs, id.PeerURLs)
	switch {
	case id.Moving, elsewhere && changed:
		// Check the name too, because the address may have been reassigned.
		table, _ := m.replica.Members()
		flagsMatchOther := slices.ContainsFunc(table, func(k kernel.Member) bool {
			nameMatches := k.Name == m.cfg.Name || k.Name == ""
			return k.ID != id.Member && nameMatches && hasPeerURL(&k, m.cfg.peerURL())
		})
		if flagsMatchOther {
			return fmt.Errorf("start: %s: %w: that member's peer URL is %s, not %s; set --data-dir to this member's directory, or correct --initial-advertise-peer-urls",
				m.cfg.DataDir, ErrOtherMember, registeredURL, m.cfg.peerURL())
		}
		if err := m.beginMove(registeredURL); err != nil {
			return err
		}
	case elsewhere:
		m.logf("peer URL: using this member's registered URL %s; %s is ignored, because it has not changed since the previous start",
			registeredURL, m.cfg.peerURL())
	}
	m.warnOfIgnoredFlags(id, registeredURL, memberURLs)
	return nil
}

// warnOfIgnoredFlags logs a warning if --initial-cluster or --initial-cluster-token does not match the existing
// cluster. ownURL is this member's registered peer URL, and memberURLs holds those of all members.
func (m *Member) warnOfIgnoredFlags(id datadir.Identity, ownURL string, memberURLs []string) {
	var initialURLs []string
	var initialIDs []uint64
	for _, initial := range m.cfg.Initial {
		initialURLs = append(initialURLs, initial.peerURL())
		initialIDs = append(initialIDs, formation.StaticMemberID(initial.peerURL(), m.cfg.Token))
	}

	slices.Sort(memberURLs)
	slices.Sort(initialURLs)
	describesCluster := formation.ClusterID(initialIDs) == id.Cluster || slices.Equal(initialURLs, memberURLs)
	if len(initialURLs) > 1 && !describesCluster {
		m.logIgnoredFlag("--initial-cluster with "+strings.Join(initialURLs, ","),
			"the current members are "+strings.Join(memberURLs, ","))
	}

	idFromToken := formation.StaticMemberID(ownURL, m.cfg.Token)
	usesToken := m.cfg.Token != DefaultToken && !m.cfg.Existing && !id.Restored
	if usesToken && idFromToken != id.Member {
		m.logIgnoredFlag("--initial-cluster-token "+m.cfg.Token,
			fmt.Sprintf("this member's ID is %016x, not %016x", id.Member, idFromToken))
	}
}

// logIgnoredFlag logs that a flag has no effect, and the value that is used instead.
func (m *Member) logIgnoredFlag(flag, instead string) {
	m.warnf("settings: %s is ignored: %s; the flag applies only when a member starts for the first time", flag, instead)
}

// awaitFirstEntry waits for a new member to receive its configuration, and stops the member if no peer responds for
// BootstrapTimeout. Otherwise, a member that was removed along with those peers would wait forever.
func (m *Member) awaitFirstEntry(ctx context.Context) {
	const checksPerTimeout = 8
	stopWaiting := func() bool { return ctx.Err() != nil || len(m.replica.Servers()) > 0 }
	lastResponse := time.Now()
	for {
		wait.Sleep(ctx, m.cfg.bootstrapTimeout()/checksPerTimeout)
		if stopWaiting() {
			return
		}
		if m.anyInitialPeerResponds(ctx) {
			lastResponse = time.Now()
			continue
		}
		// Check again, because the queries may have taken seconds.
		if time.Since(lastResponse) > m.cfg.bootstrapTimeout() && !stopWaiting() {
			m.cfg.Fatal(fmt.Errorf("join: %w: no member in --initial-cluster has responded for %v; check with 'holdfast member list' that this member was not removed, and list the current members in --initial-cluster",
				ErrUnverified, m.cfg.bootstrapTimeout()))
			return
		}
	}
}

// anyInitialPeerResponds reports whether any other member in Config.Initial responds to a query.
func (m *Member) anyInitialPeerResponds(ctx context.Context) bool {
	for _, initial := range m.cfg.Initial {
		addr, err := hostPort(initial.peerURL())
		if err != nil || hasAddr(m.cfg.PeerURLs, addr) {
			continue
		}
		if _, err := m.cfg.queryClusterInfo(ctx, addr); err == nil {
			return true
		}
	}
	return false
}
