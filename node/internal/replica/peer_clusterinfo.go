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

// ClusterInfo is a member's description of its cluster, for nodes outside it.
type ClusterInfo struct {
	// Member and Datacenter are the ID and the Config.Datacenter of the responding member.
	Member     uint64
	Datacenter string
	ClusterID  uint64
	// Lineage is the cluster's lineage, or zero if the responding member has not learned it yet.
	Lineage   kernel.Lineage
	Freshness Freshness
	Members   []kernel.Member
	// Recoveries lists the recoveries that have led to this lineage.
	Recoveries []kernel.Recovery `json:",omitempty"`
	// Advertised is the result of the responding member's Config.Advertised.
	Advertised string `json:",omitempty"`
	// Process distinguishes the responding member from a copy; see [holdfast/transport/link.Manager.Process].
	Process uint64 `json:",omitempty"`
}

// clusterInfoRequest holds the parameter of [QueryClusterInfoFrom].
type clusterInfoRequest struct {
	From string `json:",omitempty"`
}

var clusterInfoMethod = peer.Method[clusterInfoRequest, ClusterInfo]{
	Service: members.Service,
	Name:    "cluster-info",
	Access:  peer.Servers,
}

// QueryClusterInfo queries the member at a peer address about its cluster. The caller need not belong to a cluster.
func QueryClusterInfo(ctx context.Context, nw transport.Network, addr string) (ClusterInfo, error) {
	return QueryClusterInfoFrom(ctx, nw, addr, "")
}

// QueryClusterInfoFrom is like [QueryClusterInfo]. A member that has addr in its configuration passes its own peer
// address as from, so that the peer can query it in turn; see Config.OnOtherCluster. Other callers pass "".
func QueryClusterInfoFrom(ctx context.Context, nw transport.Network, addr, from string) (ClusterInfo, error) {
	anonymous := peer.Client{Network: nw, Identity: transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel}}
	info, err := clusterInfoMethod.Call(ctx, anonymous, addr, clusterInfoRequest{From: from})
	if err == nil && !slices.Contains([]Freshness{Empty, Behind, UpToDate}, info.Freshness) {
		err = fmt.Errorf("unknown freshness %.32q", info.Freshness)
	}
	if err != nil {
		return ClusterInfo{}, fmt.Errorf("query %s: %w", addr, err)
	}
	return info, nil
}
