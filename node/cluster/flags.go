package cluster

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel"
)

// DefaultToken is the default of --initial-cluster-token.
const DefaultToken = "holdfast-cluster"

// compareFlags compares the flags of a restarted member with its log. Several flags apply only to
// the first start, but scripts typically pass them every time, so a mismatch is logged and ignored.
//
// If the name and peer URL match another member of the cluster, the wrong data directory was
// specified, and startup fails.
func (m *Member) compareFlags(id memberIdentity) error {
	var members []string
	addr := "" // this member's registered address
	for _, v := range m.replica.Servers() {
		members = append(members, m.cfg.likelyPeerURL(v.Addr))
		if v.ID == id.Member {
			addr = v.Addr
		}
	}
	if addr == "" {
		return nil // no leader has replicated the configuration yet
	}
	own := m.cfg.likelyPeerURL(addr)
	if !hasAddr(m.cfg.PeerURLs, addr) {
		// Check the name too, because the address may have been reassigned.
		table, _ := m.replica.Members()
		if slices.ContainsFunc(table, func(k kernel.Member) bool {
			return k.ID != id.Member && hasPeerURL(&k, m.cfg.peerURL()) && (k.Name == m.cfg.Name || k.Name == "")
		}) {
			return fmt.Errorf("start: %s: %w: that member's peer URL is %s, not %s; set --data-dir to this member's directory, or correct --initial-advertise-peer-urls",
				m.cfg.DataDir, ErrOtherMember, own, m.cfg.peerURL())
		}
		m.moved = m.hasMoved(own)
	}
	var given []string
	var ids []uint64
	for _, i := range m.cfg.Initial {
		given = append(given, i.peerURL())
		ids = append(ids, memberID(i.peerURL(), m.cfg.Token))
	}
	slices.Sort(members)
	slices.Sort(given)
	if len(given) > 1 && clusterID(ids) != id.Cluster && !slices.Equal(given, members) {
		m.logIgnoredFlag("--initial-cluster with "+strings.Join(given, ","),
			"the current members are "+strings.Join(members, ","))
	}
	if computed := memberID(own, m.cfg.Token); computed != id.Member && m.cfg.Token != DefaultToken && !m.cfg.Existing {
		m.logIgnoredFlag("--initial-cluster-token "+m.cfg.Token,
			fmt.Sprintf("this member's ID is %016x, not %016x", id.Member, computed))
	}
	return nil
}

// logIgnoredFlag logs that a flag has no effect, and the value that is used instead.
func (m *Member) logIgnoredFlag(flag, instead string) {
	m.warnf("settings: %s is ignored: %s; the flag applies only when a member starts for the first time", flag, instead)
}
