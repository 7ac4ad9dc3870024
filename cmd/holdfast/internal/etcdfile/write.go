package etcdfile

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"slices"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Write writes a snapshot to w as "etcdctl snapshot save" expects it. term is the Raft term of its last entry. The file
// has the current version of each key, and is compacted at the current revision.
//
// w should be buffered. If ctx is canceled or w fails, Write returns an error that wraps the cause, and omits the checksum.
func Write(ctx context.Context, w io.Writer, state *kernel.Snapshot, term uint64) error {
	buckets := map[string]bucketFunc{
		bucketKeys:     keysBucket(state.V3().Keys),
		bucketMeta:     metaBucket(state, term),
		bucketLeases:   leasesBucket(state),
		bucketAuth:     authBucket(state.Access()),
		bucketUsers:    usersBucket(state.Access()),
		bucketRoles:    rolesBucket(state.Access()),
		bucketMembers:  bucketOf(nil),
		bucketHoldfast: holdfastBucket(state),
	}
	for _, name := range otherBuckets {
		buckets[name] = bucketOf(nil)
	}

	hash := sha256.New()
	if err := writeBolt(ctx, io.MultiWriter(w, hash), buckets); err != nil {
		return fmt.Errorf("write etcd database: %w", err)
	}
	_, err := w.Write(hash.Sum(nil))
	return err
}

// bucketOf returns a bucket with the given records.
func bucketOf(records map[string][]byte) bucketFunc {
	return func(b *bucketWriter) error {
		for _, key := range slices.Sorted(maps.Keys(records)) {
			if err := b.put([]byte(key), records[key]); err != nil {
				return err
			}
		}
		return nil
	}
}

// initialRevision is the revision of a new store.
const initialRevision = 1

func metaBucket(state *kernel.Snapshot, term uint64) bucketFunc {
	records := map[string][]byte{
		keyIndex:          encodeNumber(uint64(state.AppliedIndex())),
		keyTerm:           encodeNumber(term),
		keyStorageVersion: []byte(storageVersion),
	}
	if revision := state.V3().Keys.Revision(); revision != initialRevision {
		records[keyScheduledCompaction] = encodeRevision(revision, 0)
		records[keyFinishedCompaction] = encodeRevision(revision, 0)
	}
	return bucketOf(records)
}

func keysBucket(store *mvcc.Store) bucketFunc {
	byRevision := slices.SortedStableFunc(store.All(), func(a, b *mvcc.KeyValue) int { return cmp.Compare(a.Mod, b.Mod) })
	return func(b *bucketWriter) error {
		var last int64      // the revision of the previous key
		var position uint64 // within that revision
		var value []byte    // reused
		for _, kv := range byRevision {
			if kv.Mod != last {
				last = kv.Mod
				position = 0
			}
			value = append(value[:0], kv.Value...)
			err := b.putMessage(encodeRevision(kv.Mod, position), &mvccpb.KeyValue{
				Key:            []byte(kv.Key),
				Value:          value,
				CreateRevision: kv.Create,
				ModRevision:    kv.Mod,
				Version:        kv.Version,
				Lease:          kv.Lease,
			})
			if err != nil {
				return err
			}
			position++
		}
		if last < store.Revision() {
			position = 0
		}
		return putTombstones(b, store, position)
	}
}

// putTombstones adds the deletions of the current revision, because a watch may start at the compacted revision. position
// is the number of records that the revision already has.
func putTombstones(b *bucketWriter, store *mvcc.Store, position uint64) error {
	revision := store.Revision()
	if revision == initialRevision {
		return nil
	}
	put := func(key string) error {
		return b.putMessage(append(encodeRevision(revision, position), tombstoneMark), &mvccpb.KeyValue{Key: []byte(key)})
	}
	history := store.History()
	for change := range history.Changes() {
		if change.Revision < revision {
			break
		}
		if store.Get(change.Key) != nil {
			continue
		}
		if err := put(change.Key); err != nil {
			return err
		}
		position++
	}
	if position == 0 {
		// etcdutl takes the revision from the last record. No client can see the deletion of the empty key.
		return put("")
	}
	return nil
}

// leasesBucket has no remaining times, so etcd starts each lease again with its whole TTL, as after its own snapshots.
func leasesBucket(state *kernel.Snapshot) bucketFunc {
	// Keys are compared as bytes, so IDs sort as unsigned numbers.
	leases := slices.SortedFunc(state.V3().Leases.All(), func(a, b lease.Lease) int { return cmp.Compare(uint64(a.ID), uint64(b.ID)) })
	return func(b *bucketWriter) error {
		for _, l := range leases {
			saved := savedLease{id: l.ID, ttl: l.TTL}
			if err := b.put(encodeNumber(uint64(l.ID)), saved.encode()); err != nil {
				return err
			}
		}
		return nil
	}
}

func authBucket(a *access.Access) bucketFunc {
	enabled := []byte{0}
	if a.Enabled {
		enabled[0] = 1
	}
	return bucketOf(map[string][]byte{keyAuthEnabled: enabled, keyAuthRevision: encodeNumber(max(a.Revision, 1))})
}

func usersBucket(a *access.Access) bucketFunc {
	return func(b *bucketWriter) error {
		for _, user := range a.Users {
			err := b.putMessage([]byte(user.Name), &authpb.User{
				Name:     []byte(user.Name),
				Password: []byte(user.Password),
				Roles:    slices.Sorted(slices.Values(user.AllRoles())), // etcd uses a binary search
				Options:  &authpb.UserAddOptions{NoPassword: user.Password == ""},
			})
			if err != nil {
				return err
			}
		}
		return nil
	}
}

func rolesBucket(a *access.Access) bucketFunc {
	return func(b *bucketWriter) error {
		for _, role := range a.Roles {
			saved := &authpb.Role{Name: []byte(role.Name), KeyPermission: permissionsOf(role)}
			if err := b.putMessage(saved.Name, saved); err != nil {
				return err
			}
		}
		return nil
	}
}

func holdfastBucket(state *kernel.Snapshot) bucketFunc {
	return func(b *bucketWriter) error {
		_, err := state.WithoutV3Keys().WriteTo(&pieceWriter{bucket: b})
		return err
	}
}

// pieceWriter adds each write to a bucket, under consecutive numbers.
type pieceWriter struct {
	bucket *bucketWriter
	pieces uint64
}

// Write implements io.Writer.
func (w *pieceWriter) Write(piece []byte) (int, error) {
	w.pieces++
	if err := w.bucket.put(encodeNumber(w.pieces), piece); err != nil {
		return 0, err
	}
	return len(piece), nil
}

// permissionsOf returns the v3 permissions of a role, sorted by key.
func permissionsOf(role access.Role) (permissions []*authpb.Permission) {
	for _, r := range role.Ranges {
		p := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte(r.Key), RangeEnd: []byte(r.End)}
		if !r.Write {
			p.PermType = authpb.Permission_READ
		} else if !r.Read {
			p.PermType = authpb.Permission_WRITE
		}
		permissions = append(permissions, p)
	}
	slices.SortStableFunc(permissions, func(a, b *authpb.Permission) int { return bytes.Compare(a.Key, b.Key) })
	return permissions
}
