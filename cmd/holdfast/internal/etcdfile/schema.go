package etcdfile

import (
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// The buckets; see the package comment.
const (
	bucketKeys     = "key"
	bucketMeta     = "meta"
	bucketLeases   = "lease"
	bucketAuth     = "auth"
	bucketUsers    = "authUsers"
	bucketRoles    = "authRoles"
	bucketMembers  = "members"
	bucketCluster  = "cluster"
	bucketHoldfast = "holdfast"
)

// otherBuckets must exist in a file, but hold nothing that is saved or restored.
var otherBuckets = []string{"alarm", bucketCluster, "members_removed"}

// The keys of bucketMeta and bucketAuth.
const (
	keyIndex               = "consistent_index"
	keyTerm                = "term"
	keyStorageVersion      = "storageVersion"
	keyScheduledCompaction = "scheduledCompactRev"
	keyFinishedCompaction  = "finishedCompactRev"
	keyAuthEnabled         = "authEnabled"
	keyAuthRevision        = "authRevision"
)

// storageVersion is the oldest schema that records its version. etcd 3.6 does not start on a file of a later version,
// and earlier releases ignore the key.
const storageVersion = "3.6.0"

// A key of bucketKeys is a revision, an underscore and the position within the revision. A tombstone ends with a "t".
const (
	numberBytes    = 8
	revisionBytes  = numberBytes + 1 + numberBytes
	tombstoneMark  = 't'
	revisionMarker = '_'
)

func encodeNumber(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func encodeRevision(revision int64, position uint64) []byte {
	b := append(encodeNumber(uint64(revision)), revisionMarker)
	return binary.BigEndian.AppendUint64(b, position)
}

func decodeRevision(b []byte) (revision int64, tombstone bool, _ error) {
	tombstone = len(b) == revisionBytes+1 && b[revisionBytes] == tombstoneMark
	if (len(b) == revisionBytes || tombstone) && b[numberBytes] == revisionMarker {
		if revision = int64(binary.BigEndian.Uint64(b)); revision >= 0 {
			return revision, tombstone, nil
		}
	}
	return 0, false, fmt.Errorf("invalid revision %.40x", b)
}

// savedLease is the protocol buffer leasepb.Lease, whose generated code is in etcd's server module.
type savedLease struct {
	id  int64
	ttl int64 // seconds
	// remaining is the time left at the last checkpoint in seconds, or 0 if that is the whole TTL.
	remaining int64
}

// fields returns the fields in the order of their numbers, which start at 1.
func (l *savedLease) fields() []*int64 { return []*int64{&l.id, &l.ttl, &l.remaining} }

func (l *savedLease) encode() (b []byte) {
	for i, field := range l.fields() {
		b = protowire.AppendTag(b, protowire.Number(i+1), protowire.VarintType)
		b = protowire.AppendVarint(b, uint64(*field))
	}
	return b
}

func (l *savedLease) decode(b []byte) error {
	for i, target := range l.fields() {
		value, _ := field(b, protowire.Number(i+1))
		*target = int64(value)
	}
	if l.id == 0 {
		return errors.New("invalid lease")
	}
	return nil
}
