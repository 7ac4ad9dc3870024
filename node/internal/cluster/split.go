package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/peer"
)

// When two clusters meet, a member stops permanently in two cases: see isRecoveredFrom and listedVoter. A third rule
// keeps a member from starting: see decideStandalone. Any other pair of clusters only reject each other's connections.
//
// A member whose link is rejected queries that peer, and includes its own address. A standalone member, which has no
// peers to dial, then queries that address. So only the responses to a member's own queries can stop it, and peer
// authentication covers those.

// noteOtherCluster schedules a query to the member of another cluster at addr. It does not block.
func (m *Member) noteOtherCluster(addr string) {
	m.otherClusters.add(addr)
	wait.Signal(m.metOtherCluster)
}

// watchOtherClusters stops this member once it meets a cluster that supersedes it. It returns when ctx is canceled.
func (m *Member) watchOtherClusters(ctx context.Context) {
	query := func(ctx context.Context, addr string) (*datadir.Successor, error) {
		return m.querySuccessor(ctx, addr), nil
	}
	for {
		select {
		case <-m.metOtherCluster:
		case <-ctx.Done():
			return
		}
		for result := range peer.Gather(ctx, m.otherClusters.take(), query) {
			if result.Value != nil {
				m.yieldTo(result.Value)
				return
			}
		}
		wait.Sleep(ctx, memberInterval)
	}
}

// querySuccessor returns the cluster of the peer at addr if it supersedes this member's cluster, and otherwise nil.
func (m *Member) querySuccessor(ctx context.Context, addr string) *datadir.Successor {
	from := ""
	if slices.Contains(members.Addrs(m.replica.Servers(), m.id), addr) {
		from = m.replica.Addr()
	} else if !m.identity.Get().Standalone {
		return nil
	}

	r := queryPeer(ctx, m.cfg.Network, addr, from)
	self := m.identity.Get()
	successor := &datadir.Successor{Addr: addr, Cluster: r.cluster().String()}
	if isRecoveredFrom(r, self.Lineage, m.replica.Servers()) && m.cfg.wasRemoved(ctx, addr, m.id) {
		return successor
	}
	if voter, found := listedVoter(r, self, &m.cfg); found {
		successor.ListedAs = formatID(voter)
		return successor
	}
	return nil
}

// isRecoveredFrom reports whether the cluster of r has taken the place of the cluster with the given lineage and
// configuration. It must have been recovered from one of these servers, and must occupy that server's address. A copy
// of the data that advertises another address is a drill, even if it gets the address of another server, or the IP address
// to which the server's host name last resolved.
func isRecoveredFrom(r reply, lineage kernel.Lineage, servers []members.Peer) bool {
	for _, server := range servers {
		if !slices.Contains(r.Recoveries, kernel.Recovery{From: lineage, Survivor: server.ID}) {
			continue
		}
		occupiesAddr := r.addr == server.Addr && r.Advertised == server.Addr
		if r.Member == server.ID {
			return occupiesAddr // a copy lists the original address until it has registered its own
		}
		listsSurvivor := listing(func(m kernel.Member) bool { return m.ID == server.ID && hasAddr(m.PeerURLs, server.Addr) })
		return occupiesAddr || listsSurvivor(r)
	}
	return false
}

// listedVoter returns the ID under which the cluster of r lists the standalone member self as a voter that has run. That
// member has then lost its data and started over. The cluster must have a leader.
func listedVoter(r reply, self datadir.Identity, cfg *Config) (id uint64, found bool) {
	isCopy := slices.ContainsFunc(r.Recoveries, func(recovery kernel.Recovery) bool { return recovery.From == self.Lineage })
	if !self.Standalone || !r.hasLeader() || r.Lineage == self.Lineage || isCopy {
		return 0, false
	}
	for _, m := range r.Members {
		if isFormerSelf(m, r, self, cfg) && hasRun(m) && !m.Learner {
			return m.ID, true
		}
	}
	return 0, false
}

// isFormerSelf reports whether the member m in r was this node, and not an earlier user of its address.
func isFormerSelf(m kernel.Member, r reply, self datadir.Identity, cfg *Config) bool {
	switch {
	case m.Name != cfg.Name || !cfg.inDatacenter(r.Datacenter):
		return false
	case m.ID == self.Member || r.ClusterID == self.Cluster: // both are derived from the address and the token
		return true
	case cfg.Mode == Static && cmp.Or(cfg.Token, DefaultToken) != DefaultToken: // the operator has chosen another token
		return false
	default: // a member update can specify an address at which the member has never run
		return hasPeerURL(&m, cfg.peerURL()) && !m.Pinned
	}
}

// yieldTo stops this member, and keeps it from starting again.
func (m *Member) yieldTo(successor *datadir.Successor) {
	m.replica.StopServing()
	id := m.identity.Get()
	id.SupersededBy = successor
	saveErr := m.identity.Update(func(id *datadir.Identity) { id.SupersededBy = successor })
	m.fatal(errors.Join(m.cfg.errSuperseded(id), saveErr))
}
