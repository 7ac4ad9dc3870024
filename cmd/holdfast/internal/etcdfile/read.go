package etcdfile

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/node/auth"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// ErrDamaged indicates that a file is not an intact etcd database.
var ErrDamaged = errors.New("invalid or corrupt etcd snapshot")

// ErrIncompatible indicates that an etcd database is intact, but has data that a store cannot hold.
var ErrIncompatible = errors.New("the etcd snapshot has data that Holdfast cannot store")

// IncompatibleAdvice is the remedy for ErrIncompatible.
const IncompatibleAdvice = "delete or shrink that data in etcd, and save a new snapshot"

// Contents is the result of [Read].
type Contents struct {
	// State has the current version of each key, with its revisions. It has no history and no members.
	State *kernel.State
	// Term is the Raft term of the last applied entry, or 0 if the file does not record it.
	Term uint64
	// Warnings describe what could not be verified or converted.
	Warnings []string
}

// Read reads a file of the given size that was written by etcd 3.4 to 3.7, or by [Write]. It holds the current keys in
// memory. The error wraps ErrDamaged or ErrIncompatible.
func Read(file io.ReaderAt, size int64) (*Contents, error) {
	r := &reader{base: kernel.New(), access: new(access.Access)}
	if err := r.read(file, size); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	state, err := r.data.Replace(r.base)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIncompatible, err)
	}
	r.State = state
	return &r.Contents, nil
}

// reader collects the contents of a file.
type reader struct {
	Contents
	bolt   *boltReader
	base   *kernel.State // from bucketHoldfast, or else empty
	data   kernel.Import
	access *access.Access // from etcd's buckets
}

func (r *reader) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

func (r *reader) read(file io.ReaderAt, size int64) (err error) {
	if r.bolt, err = openBolt(file, size); err != nil {
		return err
	}
	if err := r.verifyChecksum(file, size); err != nil {
		return err
	}
	if r.bolt.torn {
		r.warn("one of the file's two header pages is damaged, so the writes of its last transaction may be missing")
	}
	if r.bolt.buckets[bucketKeys] == nil {
		return errors.New("the database was not written by etcd")
	}
	usedByEtcd, err := r.readBase()
	if err != nil {
		return err
	}
	if usedByEtcd {
		if err := r.readLeasesAndAccess(); err != nil {
			return err
		}
	}
	if err := r.bolt.each(bucketMeta, r.addMeta); err != nil {
		return err
	}
	r.base.Skip(1) // an archive needs a log index
	return r.readKeys()
}

// noChecksum is the warning about a file without a checksum.
const noChecksum = `the file has no checksum. If it comes from a data directory, it may lack the last writes before etcd stopped; prefer "etcdctl snapshot save"`

// verifyChecksum compares the file with the checksum at its end. As in etcdutl, the size shows whether there is one.
func (r *reader) verifyChecksum(file io.ReaderAt, size int64) error {
	const sectorBytes = 512
	switch size % sectorBytes {
	case 0:
		r.warn(noChecksum)
		return nil
	case sha256.Size:
	default:
		return errors.New("the file is truncated")
	}
	want := make([]byte, sha256.Size)
	if n, err := file.ReadAt(want, size-sha256.Size); n < len(want) {
		return err
	}
	hash := sha256.New()
	if _, err := io.Copy(hash, io.NewSectionReader(file, 0, size-sha256.Size)); err != nil {
		return err
	}
	if !bytes.Equal(hash.Sum(nil), want) {
		return errors.New("the checksum does not match")
	}
	return nil
}

// readBase reads bucketHoldfast, and reports whether etcd may have changed the file since. etcd keeps that bucket in all
// its later snapshots, so the leases, users and roles in it are then out of date.
func (r *reader) readBase() (usedByEtcd bool, _ error) {
	var pieces []io.Reader
	err := r.bolt.each(bucketHoldfast, func(_, piece []byte) error {
		pieces = append(pieces, bytes.NewReader(piece))
		return nil
	})
	if err != nil || pieces == nil {
		return true, err
	}
	if r.base, err = kernel.LoadSnapshot(io.MultiReader(pieces...)); err != nil {
		return false, fmt.Errorf("bucket %s: %w", bucketHoldfast, err)
	}
	r.data = kernel.ImportOf(r.base)

	// Write and "etcdutl snapshot restore" save no cluster version. etcd adds it once it has a leader.
	err = r.bolt.each(bucketCluster, func(_, _ []byte) error {
		usedByEtcd = true
		return nil
	})
	if usedByEtcd {
		r.warn("etcd has used this database since Holdfast saved it. The v2 keys and secrets are from that time, and the API tokens and v2 permissions are not restored")
	}
	return usedByEtcd, err
}

func (r *reader) addMeta(key, value []byte) error {
	switch name := string(key); name {
	case keyIndex, keyTerm:
		if len(value) != numberBytes {
			return fmt.Errorf("invalid %s", name)
		}
		number := binary.BigEndian.Uint64(value)
		if name == keyTerm {
			r.Term = number
		} else {
			r.base.Skip(kernel.LogIndex(number))
		}
	case keyScheduledCompaction, keyFinishedCompaction:
		// A compaction can remove the last revision, if that only deleted keys.
		revision, _, err := decodeRevision(value)
		r.data.Revision = max(r.data.Revision, revision)
		return err
	}
	return nil
}

// readKeys replays the versions in the order of their revisions. The leases must have been read.
func (r *reader) readKeys() error {
	keys := map[string]*mvcc.KeyValue{}
	err := r.bolt.each(bucketKeys, func(key, value []byte) error {
		revision, tombstone, err := decodeRevision(key)
		if err != nil {
			return err
		}
		r.data.Revision = max(r.data.Revision, revision)
		kv := new(mvccpb.KeyValue)
		if err := proto.Unmarshal(value, kv); err != nil {
			return fmt.Errorf("revision %d: %w", revision, err)
		}
		switch {
		case tombstone:
			delete(keys, string(kv.Key))
		case len(kv.Key) > 0: // "etcdutl snapshot restore --bump-revision" writes an empty record
			current := KeyValue(kv)
			keys[current.Key] = current
		}
		return nil
	})
	r.data.Keys = slices.SortedFunc(maps.Values(keys), func(a, b *mvcc.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
	r.detachOrphans()
	return err
}

// detachOrphans removes references to leases that do not exist. etcd serves such keys too, and they never expire.
func (r *reader) detachOrphans() {
	exists := map[int64]bool{0: true}
	for _, l := range r.data.Leases {
		exists[l.ID] = true
	}
	orphans := 0
	for _, kv := range r.data.Keys {
		if !exists[kv.Lease] {
			kv.Lease = 0
			orphans++
		}
	}
	if orphans > 0 {
		r.warn("%d keys refer to leases that do not exist, so they will not expire", orphans)
	}
}

// readLeasesAndAccess replaces the leases, users and roles of r.data with etcd's.
func (r *reader) readLeasesAndAccess() error {
	r.data.Leases = nil
	err := errors.Join(
		r.bolt.each(bucketLeases, r.addLease),
		r.bolt.each(bucketRoles, r.addRole),
		r.bolt.each(bucketUsers, r.addUser),
		r.bolt.each(bucketAuth, func(key, value []byte) error {
			if string(key) == keyAuthEnabled {
				r.access.Enabled = bytes.Equal(value, []byte{1})
			}
			return nil
		}),
	)
	slices.SortFunc(r.data.Leases, func(a, b lease.Lease) int { return cmp.Compare(a.ID, b.ID) })

	// Without any users or roles, a restore keeps those of the cluster.
	r.data.Access = nil
	if r.access.Enabled || len(r.access.Users)+len(r.access.Roles) > 0 {
		r.access.WasEnabled = r.access.User(access.RootName) != nil // enabling it must not create a guest role
		r.data.Access = r.access
		if !r.access.Enabled {
			r.warn("the file has users or roles, but authentication is disabled in it")
		}
	}
	return err
}

func (r *reader) addLease(_, value []byte) error {
	var saved savedLease
	if err := saved.decode(value); err != nil {
		return err
	}
	seconds := min(max(cmp.Or(saved.remaining, saved.ttl), lease.MinTTL), clustertime.MaxTTLSeconds)
	r.data.Leases = append(r.data.Leases, lease.Lease{
		ID:       saved.id,
		TTL:      saved.ttl,
		Deadline: seconds * int64(clustertime.Second),
	})
	return nil
}

// addRole and addUser append to the lists, because the buckets are sorted by name. Import.Replace checks that.
func (r *reader) addRole(_, value []byte) error {
	role := new(authpb.Role)
	if err := proto.Unmarshal(value, role); err != nil {
		return err
	}
	r.access.Roles = append(r.access.Roles, access.Role{Name: string(role.Name), Ranges: RangePermissions(role.KeyPermission)})
	return nil
}

func (r *reader) addUser(_, value []byte) error {
	user := new(authpb.User)
	if err := proto.Unmarshal(value, user); err != nil {
		return err
	}
	hash := string(user.Password)
	if user.Options.GetNoPassword() {
		hash = ""
	}
	if hash != "" && !auth.IsSupportedHash(hash) {
		r.warn(`the password of the user %.200q cannot be used, because its hash is invalid or has a bcrypt cost above %d; set a new one with "holdfast user passwd"`,
			user.Name, auth.MaxBcryptCost)
	}
	r.access.Users = append(r.access.Users, access.User{Name: string(user.Name), Password: hash, Roles: user.Roles})
	return nil
}

// KeyValue converts a key of etcd.
func KeyValue(kv *mvccpb.KeyValue) *mvcc.KeyValue {
	return &mvcc.KeyValue{
		Key:     string(kv.Key),
		Value:   string(kv.Value),
		Create:  kv.CreateRevision,
		Mod:     kv.ModRevision,
		Version: kv.Version,
		Lease:   kv.Lease,
	}
}

// RangePermissions converts the permissions of an etcd role. It drops empty ranges, which older versions of etcd accept.
func RangePermissions(permissions []*authpb.Permission) []access.RangePermission {
	var ranges []access.RangePermission
	for _, p := range permissions {
		span := mvcc.Span{Key: string(p.Key), End: string(p.RangeEnd)}
		if !span.Single() {
			span.Key = max(span.Key, mvcc.All.Key) // an empty start means the lowest key
		}
		isEmpty := span.Key == "" || !span.Contains(span.Key)
		if isEmpty {
			continue
		}
		ranges = append(ranges, access.RangePermission{
			Span:  span,
			Read:  p.PermType != authpb.Permission_WRITE,
			Write: p.PermType != authpb.Permission_READ,
		})
	}
	return ranges
}
