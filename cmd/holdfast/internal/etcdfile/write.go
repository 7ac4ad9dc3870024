package etcdfile

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// transactionBytes is the data after which a transaction is committed. bbolt holds it in memory until then.
const transactionBytes = 4 << 20

// Write writes a snapshot to w as "etcdctl snapshot save" expects it. term is the Raft term of its last entry. The file
// has the current version of each key, and is compacted at the current revision.
//
// Write builds the database in scratch, which must be empty, and closes that file. It calls grow before it adds about
// that many bytes to the file. It stops with the error of grow, or with the error of ctx if that is done first.
func Write(
	ctx context.Context, w io.Writer, scratch *os.File, grow func(bytes int64) error, state *kernel.Snapshot, term uint64,
) (err error) {
	db, err := bbolt.Open(scratch.Name(), 0, &bbolt.Options{
		OpenFile: func(string, int, os.FileMode) (*os.File, error) { return scratch, nil },
		// The file need not survive a crash.
		NoSync:     true,
		NoGrowSync: true,
	})
	if err != nil {
		return fmt.Errorf("create etcd database: %w", err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	b := &builder{ctx: ctx, grow: grow, db: db}
	if err := b.build(state, term); err != nil {
		return fmt.Errorf("write etcd database: %w", err)
	}
	hash := sha256.New()
	err = db.View(func(tx *bbolt.Tx) error {
		_, err := io.Copy(io.MultiWriter(w, hash), io.NewSectionReader(scratch, 0, tx.Size()))
		return err
	})
	if err == nil {
		_, err = w.Write(hash.Sum(nil))
	}
	return err
}

// builder fills a database. After the first error, its methods do nothing.
type builder struct {
	ctx     context.Context
	grow    func(bytes int64) error
	db      *bbolt.DB
	tx      *bbolt.Tx // nil between transactions
	pending int       // bytes in tx
	pieces  uint64    // in bucketHoldfast
	err     error
}

func (b *builder) build(state *kernel.Snapshot, term uint64) error {
	for _, name := range append([]string{bucketKeys, bucketLeases, bucketUsers, bucketRoles, bucketMembers}, otherBuckets...) {
		b.bucket(name)
	}
	b.put(bucketMeta, []byte(keyIndex), encodeNumber(uint64(state.AppliedIndex())))
	b.put(bucketMeta, []byte(keyTerm), encodeNumber(term))
	b.put(bucketMeta, []byte(keyStorageVersion), []byte(storageVersion))
	b.putKeys(state.V3().Keys)
	b.putLeases(state)
	b.putAccess(state.Access())
	if _, err := state.WithoutV3Keys().WriteTo(b); err != nil {
		b.err = cmp.Or(b.err, err)
	}
	b.commit()
	return b.err
}

// bucket returns a bucket in the current transaction, and creates both if necessary. It returns nil after an error.
func (b *builder) bucket(name string) (bucket *bbolt.Bucket) {
	if b.err == nil && b.tx == nil {
		b.tx, b.err = b.db.Begin(true /* writable */)
	}
	if b.err == nil {
		bucket, b.err = b.tx.CreateBucketIfNotExists([]byte(name))
	}
	return bucket
}

// put takes ownership of key and value.
func (b *builder) put(bucketName string, key, value []byte) {
	bucket := b.bucket(bucketName)
	if bucket == nil {
		return
	}
	bucket.FillPercent = 1 // keys are added in order
	b.err = bucket.Put(key, value)
	b.pending += len(key) + len(value)
	if b.pending >= transactionBytes {
		b.commit()
	}
}

func (b *builder) putMessage(bucketName string, key []byte, message proto.Message) {
	value, err := proto.Marshal(message)
	b.err = cmp.Or(b.err, err)
	b.put(bucketName, key, value)
}

// commit ends the current transaction, if there is one. After an error, it rolls the transaction back.
func (b *builder) commit() {
	if b.tx == nil {
		return
	}
	if b.err = cmp.Or(b.err, b.ctx.Err(), b.grow(int64(b.pending))); b.err == nil {
		b.err = b.tx.Commit()
	} else {
		b.err = errors.Join(b.err, b.tx.Rollback())
	}
	b.tx = nil
	b.pending = 0
}

// Write implements io.Writer. It adds a piece to bucketHoldfast.
func (b *builder) Write(piece []byte) (int, error) {
	b.pieces++
	b.put(bucketHoldfast, encodeNumber(b.pieces), bytes.Clone(piece))
	return len(piece), b.err
}

func (b *builder) putKeys(store *mvcc.Store) {
	var last int64      // the revision of the previous key
	var position uint64 // within that revision
	for _, kv := range slices.SortedStableFunc(store.All(), func(a, b *mvcc.KeyValue) int { return cmp.Compare(a.Mod, b.Mod) }) {
		if b.err != nil {
			return
		}
		if kv.Mod != last {
			last = kv.Mod
			position = 0
		}
		b.putMessage(bucketKeys, encodeRevision(kv.Mod, position), &mvccpb.KeyValue{
			Key:            []byte(kv.Key),
			Value:          []byte(kv.Value),
			CreateRevision: kv.Create,
			ModRevision:    kv.Mod,
			Version:        kv.Version,
			Lease:          kv.Lease,
		})
		position++
	}

	revision := store.Revision()
	if revision == 1 { // the store has never been written
		return
	}
	if last < revision {
		position = 0
	}
	// A watch may start at the compacted revision, so its deletions must be present.
	history := store.History()
	for change := range history.Changes() {
		if change.Revision < revision {
			break
		}
		if store.Get(change.Key) == nil {
			b.putTombstone(change.Key, revision, position)
			position++
		}
	}
	if position == 0 {
		// etcdutl takes the revision from the last record. No client can see the deletion of the empty key.
		b.putTombstone("", revision, position)
	}
	b.put(bucketMeta, []byte(keyScheduledCompaction), encodeRevision(revision, 0))
	b.put(bucketMeta, []byte(keyFinishedCompaction), encodeRevision(revision, 0))
}

func (b *builder) putTombstone(key string, revision int64, position uint64) {
	b.putMessage(bucketKeys, append(encodeRevision(revision, position), tombstoneMark), &mvccpb.KeyValue{Key: []byte(key)})
}

// putLeases saves no remaining times, so etcd starts each lease again with its whole TTL, as after its own snapshots.
func (b *builder) putLeases(state *kernel.Snapshot) {
	for l := range state.V3().Leases.All() {
		saved := savedLease{id: l.ID, ttl: l.TTL}
		b.put(bucketLeases, encodeNumber(uint64(l.ID)), saved.encode())
	}
}

// putAccess saves the users and roles.
func (b *builder) putAccess(a *access.Access) {
	enabled := []byte{0}
	if a.Enabled {
		enabled[0] = 1
	}
	b.put(bucketAuth, []byte(keyAuthEnabled), enabled)
	b.put(bucketAuth, []byte(keyAuthRevision), encodeNumber(max(a.Revision, 1)))
	for _, user := range a.Users {
		b.putMessage(bucketUsers, []byte(user.Name), &authpb.User{
			Name:     []byte(user.Name),
			Password: []byte(user.Password),
			Roles:    slices.Sorted(slices.Values(user.AllRoles())), // etcd uses a binary search
			Options:  &authpb.UserAddOptions{NoPassword: user.Password == ""},
		})
	}
	for _, role := range a.Roles {
		b.putMessage(bucketRoles, []byte(role.Name), &authpb.Role{Name: []byte(role.Name), KeyPermission: permissionsOf(role)})
	}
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
