package transport

import (
	"encoding/binary"
	"fmt"
)

// ClusterIdentity tells a peer to which cluster a member belongs. The two ends of a connection between
// peers exchange it first. Members of two clusters can reach each other by mistake, for example
// when an address is reused or a list of members is wrong. Without this check the cluster with the
// higher term would overwrite the log of the other's members.
type ClusterIdentity struct {
	// Cluster is the cluster id that clients see. It is computed from the flags. It is 0 if the
	// member does not know it yet.
	Cluster uint64
	// Lineage is a random number, drawn when a cluster is created. It distinguishes clusters that
	// were created with the same flags. It is zero while no lineage is committed on this member.
	Lineage [16]byte
	// FeatureLevel says which operations the member's build can apply (see kernel.BuildFeatureLevel).
	FeatureLevel uint16
}

// String returns cluster and lineage id in hexadecimal.
func (id ClusterIdentity) String() string {
	lineage := "none"
	if id.Lineage != ([16]byte{}) {
		lineage = fmt.Sprintf("%x", id.Lineage)
	}
	return fmt.Sprintf("cluster ID %x, lineage ID %s", id.Cluster, lineage)
}

// Check returns nil if this member, whose identity is id, may serve a connection of proto from peer.
// Otherwise it returns an error that wraps [ErrForeign].
//
// A member without a lineage is new. It serves all peers with the same cluster id, which makes the
// first election possible. A member with a lineage serves raft connections only from peers with the
// same lineage. For the other protocols it also serves peers without a lineage: they ask for the
// list of members, or forward requests to their leader.
//
// Gossip is open to everybody, because servers that have no cluster yet find one by it. It checks
// itself that two clusters do not join. A server without a cluster serves nothing else, and so has
// nothing to refuse.
func (id ClusterIdentity) Check(peer ClusterIdentity, proto Proto) error {
	var none [16]byte
	if proto == ProtoGossip || id.Cluster == 0 {
		return nil
	}
	sameCluster := peer.Cluster == id.Cluster || peer.Cluster == 0
	sameLineage := peer.Lineage == id.Lineage || id.Lineage == none || peer.Lineage == none && proto != ProtoRaft
	if sameCluster && sameLineage {
		return nil
	}
	return id.foreignError(peer)
}

// foreignError returns the error for a peer of another cluster. It contains both identities.
func (id ClusterIdentity) foreignError(peer ClusterIdentity) error {
	var none [16]byte
	if peer.Cluster == id.Cluster && (peer.Lineage == none || id.Lineage == none) {
		// The text of ErrForeign is omitted (%.0w), because the members probably belong to the same cluster.
		return fmt.Errorf("%.0w%w (expected during initialization): the peer has %v, this member has %v", ErrForeign, ErrNoLineage, peer, id)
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
