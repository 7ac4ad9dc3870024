package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/wait"
)

// DefaultToken is the default of --initial-cluster-token.
const DefaultToken = "holdfast-cluster"

// compareFlags compares the flags of a restarted member with its log. Several flags apply only to
// the first start, but scripts typically pass them every time, so a mismatch is logged and ignored.
//
// If the name and peer URL match another member of the cluster, the wrong data directory was
// specified, and startup fails.
func (m *Member) compareFlags(ctx context.Context, id datadir.Identity) error {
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
		if err := m.beginMove(ctx, addr); err != nil {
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
	return slices.ContainsFunc(m.cfg.otherInitialAddrs(), func(addr string) bool {
		r := queryPeer(ctx, m.cfg.Network, addr, "" /* from */)
		return r.err == nil && !r.starting
	})
}
