package transport

import (
	"encoding/binary"
	"fmt"
)

// ClusterIdentity identifies a member's cluster. Peers exchange it at the start of each connection. Members of
// different clusters can connect by mistake, for example when an address is reused or a member list is wrong. Without
// this check, the cluster with the higher term would overwrite the other cluster's log.
type ClusterIdentity struct {
	// Cluster is the cluster ID that clients see. It is derived from the flags, and is 0 if not yet known.
	Cluster uint64
	// Lineage is a random ID generated when a cluster is created. It distinguishes clusters created with the same
	// flags. It is zero until a lineage is committed on this member.
	Lineage [16]byte
	// FeatureLevel is the highest feature level that the member's build supports; see kernel.BuildFeatureLevel.
	FeatureLevel uint16
}

// String returns the cluster and lineage IDs in hexadecimal.
func (id ClusterIdentity) String() string {
	lineage := "none"
	if id.HasLineage() {
		lineage = fmt.Sprintf("%x", id.Lineage)
	}
	return fmt.Sprintf("cluster ID %x, lineage ID %s", id.Cluster, lineage)
}

// Check returns an error that wraps [ErrForeign] if the member with identity id must not serve a proto connection from
// peer.
//
// A member without a lineage is new, so it serves, and is served by, all peers with the same cluster ID. This allows the
// first election, and lets a new member fetch the member list. Raft's requests are checked more strictly when they arrive.
//
// Gossip is always allowed, because servers use it to discover their cluster; the gossip layer itself keeps clusters
// from merging. A server without a cluster accepts all peers.
func (id ClusterIdentity) Check(peer ClusterIdentity, proto Proto) error {
	if proto == ProtoGossip || id.Cluster == 0 {
		return nil
	}
	sameCluster := peer.Cluster == id.Cluster || peer.Cluster == 0
	sameLineage := peer.Lineage == id.Lineage || !id.HasLineage() || !peer.HasLineage()
	if sameCluster && sameLineage {
		return nil
	}
	return id.ForeignError(peer)
}

// HasLineage reports whether a lineage has been committed on the member.
func (id ClusterIdentity) HasLineage() bool { return id.Lineage != [16]byte{} }

// ForeignError returns an error that wraps [ErrForeign] and includes both identities. It also wraps [ErrNoLineage] if
// they differ only in that one has no lineage.
func (id ClusterIdentity) ForeignError(peer ClusterIdentity) error {
	if peer.Cluster == id.Cluster && (!peer.HasLineage() || !id.HasLineage()) {
		// The text of ErrForeign is omitted (%.0w), because the members probably belong to the same cluster.
		return fmt.Errorf("%.0w%w (expected during initialization): the peer has %v, this member has %v",
			ErrForeign, ErrNoLineage, peer, id)
	}
	return fmt.Errorf("%w: the peer has %v, this member has %v", ErrForeign, peer, id)
}

const identityBytes = 24

func (id ClusterIdentity) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, id.Cluster)
	return append(b, id.Lineage[:]...)
}

func parseIdentity(level uint16, b []byte) ClusterIdentity {
	id := ClusterIdentity{Cluster: binary.LittleEndian.Uint64(b), FeatureLevel: level}
	copy(id.Lineage[:], b[8:])
	return id
}
