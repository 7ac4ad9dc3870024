package replica

import (
	"context"
	"fmt"
	"slices"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// Freshness describes how up to date a member's view of its cluster is. The values are part of the peer protocol.
type Freshness string

const (
	// Empty means that the log contains only the initial configuration: no leader has contacted the member.
	Empty Freshness = "empty"
	// Behind means that the member has unapplied entries, and no leader has confirmed which are committed.
	Behind Freshness = "behind"
	// UpToDate means that the member has applied everything that was committed at the time of the query.
	UpToDate Freshness = "current"
)

// ClusterInfo is a member's description of its cluster, for new members.
type ClusterInfo struct {
	ClusterID uint64
	// Lineage is the cluster's lineage, or zero if the responding member has not learned it yet.
	Lineage   kernel.Lineage
	Freshness Freshness
	Members   []kernel.Member
}

func (r *Replica) serveClusterInfo(context.Context, peer.Caller, struct{}) (ClusterInfo, error) {
	t := ClusterInfo{ClusterID: r.cfg.ClusterID, Lineage: r.Identity().Lineage, Freshness: Behind}
	rf := r.currentRaft()
	last, err := r.log.LastIndex()
	_, leader := rf.LeaderWithID()
	switch {
	case leader != "" && r.caughtUp() && r.state.lastCommandTerm.Load() == rf.CurrentTerm() && r.appliedAll():
		t.Freshness = UpToDate
	case err == nil && last <= 1 && r.newestSnapshotIndex() == 0:
		t.Freshness = Empty
	}
	t.Members = r.state.view().Members
	return t, nil
}

// appliedAll waits until this member has applied everything committed before the call, and reports whether it did so
// within an election timeout. Without this wait, a lagging follower could give a removed member's ID to a new member at
// the same address.
func (r *Replica) appliedAll() bool {
	ctx, cancel := context.WithTimeout(r.ctx, r.timing.electionTimeout())
	defer cancel()
	index, err := r.readIndex(ctx)
	return err == nil && r.state.waitApplied(ctx, index) == nil
}

var clusterInfoMethod = peer.Method[struct{}, ClusterInfo]{
	Service: members.Service,
	Name:    "cluster-info",
	Access:  peer.Servers,
}

// QueryClusterInfo queries the member at a peer address about its cluster. The caller need not belong to a cluster.
func QueryClusterInfo(ctx context.Context, nw transport.Network, addr string) (ClusterInfo, error) {
	anonymous := peer.Client{Network: nw, Identity: transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel}}
	info, err := clusterInfoMethod.Call(ctx, anonymous, addr, struct{}{})
	if err == nil && !slices.Contains([]Freshness{Empty, Behind, UpToDate}, info.Freshness) {
		err = fmt.Errorf("unknown freshness %.32q", info.Freshness)
	}
	if err != nil {
		return ClusterInfo{}, fmt.Errorf("query %s: %w", addr, err)
	}
	return info, nil
}

// SupportedFeatureLevel returns the highest feature level that the builds of all members support, or 0 if a member does
// not respond within an election timeout.
func (r *Replica) SupportedFeatureLevel(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, r.timing.electionTimeout())
	defer cancel()
	level := kernel.BuildFeatureLevel
	for reply := range peer.Gather(ctx, members.Addrs(r.Servers(), r.cfg.ID), r.cfg.peers().Handshake) {
		if reply.Err != nil {
			return 0
		}
		level = min(level, int(reply.Value.FeatureLevel))
	}
	return level
}
