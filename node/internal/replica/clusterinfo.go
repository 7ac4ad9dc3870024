package replica

import (
	"context"
	"fmt"
	"slices"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// Freshness describes how up to date a member's view of its cluster is. The values are part of the peer protocol.
type Freshness string

const (
	// Empty means that the log contains only the initial configuration or the restored state: no leader has contacted the member.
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
