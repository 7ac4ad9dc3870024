package formation

import (
	"crypto/rand"
	"crypto/sha1" // an identity, not a secret
	"encoding/binary"
	"slices"
	"strings"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"
)

// NewIdentity returns the identity of an initial member of the new, empty cluster that consists of voters.
func NewIdentity(member uint64, voters []members.Peer) datadir.Identity {
	return datadir.Identity{Member: member, Cluster: clusterIDOf(voters), Voters: voters, Standalone: len(voters) == 1}
}

// NewMemberID returns a random, nonzero member ID.
func NewMemberID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return max(binary.BigEndian.Uint64(b[:]), 1)
}

// StaticMemberID derives the ID of a static member. All members compute the same IDs from the same flags. The scheme is
// ignored, so that the IDs do not change when TLS is enabled.
func StaticMemberID(peerURL, token string) uint64 {
	peerURL = strings.Replace(peerURL, "https://", "http://", 1)
	sum := sha1.Sum([]byte(peerURL + "\n" + token))
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// ClusterID derives a cluster ID from the IDs of the initial members.
func ClusterID(ids []uint64) uint64 {
	ids = slices.Clone(ids)
	slices.Sort(ids)
	var b []byte
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	sum := sha1.Sum(b)
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

func clusterIDOf(voters []members.Peer) uint64 {
	var ids []uint64
	for _, v := range voters {
		ids = append(ids, v.ID)
	}
	return ClusterID(ids)
}

// NewLineage returns a random lineage for a new cluster.
func NewLineage() (l kernel.Lineage) {
	_, _ = rand.Read(l[:]) // never fails
	return l
}
