package etcdfile

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// sampleState returns a state with both key spaces, leases, users, and enough keys for several levels of pages.
func sampleState(t testing.TB, keys int) *kernel.State {
	role := access.Role{
		Name:   "app",
		Read:   []string{"/v2/*"},
		Ranges: []access.RangePermission{{Span: mvcc.Prefix("key"), Read: true}},
	}
	data := kernel.Import{
		Index:    5,
		Revision: int64(keys) + 10, // the last revisions only deleted keys
		Nodes:    []*tree.Node{{Path: "/v2", Value: "old", Created: 4, Modified: 5, Deadline: 9 * clustertime.Second}},
		Leases: []lease.Lease{
			{ID: -1, TTL: 60, Deadline: int64(20 * clustertime.Second)},
			{ID: 7, TTL: 60, Deadline: int64(20 * clustertime.Second), Owner: "ann"},
		},
		Access: (&access.Access{Enabled: true}).
			WithRole(role).
			WithUser(access.User{Name: access.RootName}).
			WithUser(access.User{Name: "ann", Roles: []string{"app"}}).
			WithToken(access.Token{ID: "t", Hash: "h", Role: "app"}, 0),
	}
	for i := range keys {
		data.Keys = append(data.Keys, &mvcc.KeyValue{
			Key:     fmt.Sprintf("key%06d", i),
			Value:   strings.Repeat("v", i*i%9000),
			Create:  2,
			Mod:     int64(keys-i)/3 + 2,
			Version: int64(i) + 1,
			Lease:   int64(i%2) * 7,
		})
	}
	state, err := data.Replace(kernel.New())
	require.NoError(t, err)
	return state
}

func write(t testing.TB, state *kernel.State) []byte {
	var file bytes.Buffer
	require.NoError(t, Write(t.Context(), &file, state.Snapshot(), 3))
	return file.Bytes()
}

func read(file []byte) (*Contents, error) { return Read(bytes.NewReader(file), int64(len(file))) }

func withoutChecksum(file []byte) []byte { return file[:len(file)-sha256.Size] }

// edit changes a database with bbolt, as etcd would.
func edit(t *testing.T, file []byte, change func(*bbolt.Tx) error) []byte {
	path := filepath.Join(t.TempDir(), "db")
	require.NoError(t, os.WriteFile(path, withoutChecksum(file), 0o600))
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	require.NoError(t, err)
	require.NoError(t, db.Update(change))
	require.NoError(t, db.Close())
	edited, err := os.ReadFile(path)
	require.NoError(t, err)
	return edited
}

func TestRoundTripLosesNothing(t *testing.T) {
	for name, state := range map[string]*kernel.State{
		"empty":          kernel.New(),
		"one page":       sampleState(t, 3),
		"several levels": sampleState(t, 3000),
	} {
		contents, err := read(write(t, state))
		require.NoError(t, err, name)
		require.Empty(t, contents.Warnings, name)
		require.Equal(t, state.Snapshot().StateHash(), contents.State.Snapshot().StateHash(), name)
		require.Equal(t, state.V3().Keys.Revision(), contents.State.V3().Keys.Revision(), name)
		require.EqualValues(t, 3, contents.Term, name)
	}
}

// A user or a lease that was deleted in etcd must not return with the old copy in bucketHoldfast.
func TestChangesInEtcdOverrideHoldfastBucket(t *testing.T) {
	file := edit(t, write(t, sampleState(t, 2)), func(tx *bbolt.Tx) error {
		require.NoError(t, tx.Bucket([]byte(bucketUsers)).Delete([]byte("ann")))
		require.NoError(t, tx.Bucket([]byte(bucketLeases)).Delete(encodeNumber(7)))
		return tx.Bucket([]byte(bucketCluster)).Put([]byte("clusterVersion"), []byte("3.7.0"))
	})
	contents, err := read(file)
	require.NoError(t, err)
	state := contents.State
	require.True(t, state.Access().Enabled)
	require.Nil(t, state.Access().User("ann"))
	require.Empty(t, state.Access().Tokens)
	require.Equal(t, sampleState(t, 0).Access().Role("app").Ranges, state.Access().Role("app").Ranges)
	require.Equal(t, 1, state.V3().Leases.Len())
	require.Zero(t, state.V3().Keys.Get("key000001").Lease)
	require.Equal(t, 1, state.View().Len(), "the v2 key is kept")
	require.Len(t, contents.Warnings, 3, "no checksum, used by etcd, and a key without its lease")
}

func TestDamagedFileIsRejected(t *testing.T) {
	intact := write(t, sampleState(t, 300))
	// withBranch changes the first child of a branch page, in a file without a checksum.
	withBranch := func(child func(page uint64) uint64) []byte {
		file := slices.Clone(withoutChecksum(intact))
		for page := file; len(page) > 0; page = page[writtenPageBytes:] {
			header, err := decodeAt[pageHeader](page, 0)
			require.NoError(t, err)
			if header.Flags == flagBranchPage {
				binary.LittleEndian.PutUint64(page[headerBytes+8:], child(header.ID))
			}
		}
		return file
	}
	flipped := slices.Clone(intact)
	flipped[len(flipped)/2]++

	for want, file := range map[string][]byte{
		"the checksum does not match": flipped,
		"the file is truncated":       intact[:len(intact)/2/writtenPageBytes*writtenPageBytes],
		"invalid header":              bytes.Repeat(intact[:20], 100),
		"is used twice":               withBranch(func(page uint64) uint64 { return page }),
		"beyond the end":              withBranch(func(uint64) uint64 { return 1 << 60 }),
		"was not written by etcd":     edit(t, intact, func(tx *bbolt.Tx) error { return tx.DeleteBucket([]byte(bucketKeys)) }),
		"invalid revision": edit(t, intact, func(tx *bbolt.Tx) error {
			return tx.Bucket([]byte(bucketKeys)).Put([]byte("short"), nil)
		}),
	} {
		_, err := read(file)
		require.ErrorIs(t, err, ErrDamaged, want)
		require.ErrorContains(t, err, want)
	}
}

// The header pages alternate, so damage to one of them loses either the last transaction or nothing.
func TestOneTornHeaderIsTolerated(t *testing.T) {
	intact := edit(t, write(t, sampleState(t, 2)), func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(bucketMeta)).Put([]byte(keyTerm), encodeNumber(4))
	})
	const magic, pageSize, checksum = 16, 24, 72
	for _, offset := range []int{magic, pageSize, checksum} {
		var terms []uint64
		both := slices.Clone(intact)
		for _, page := range []int{0, writtenPageBytes} {
			file := slices.Clone(intact)
			copy(file[page+offset:], "torn")
			copy(both[page+offset:], "torn")
			require.True(t, IsDatabase(bytes.NewReader(file[:min(len(file), HeaderBytes)])))
			contents, err := read(file)
			require.NoError(t, err)
			require.Equal(t, 2, contents.State.V3().Keys.Len())
			require.Contains(t, strings.Join(contents.Warnings, "\n"), "last transaction may be missing")
			terms = append(terms, contents.Term)
		}
		require.ElementsMatch(t, []uint64{3, 4}, terms)
		_, err := read(both)
		require.ErrorIs(t, err, ErrDamaged)
	}
}

func TestArchiveThatContainsDatabaseHeaderIsNotDatabase(t *testing.T) {
	for offset, magic := range map[int]string{0: "\x1f\x8b\x08", 257: "ustar"} {
		file := write(t, kernel.New())
		clear(file[:writtenPageBytes])
		copy(file[offset:], magic)
		require.False(t, IsDatabase(bytes.NewReader(file)), magic)
	}
}

func TestDeletionsOfLastRevisionAreTombstones(t *testing.T) {
	del := func(key string) mvcc.Op { return &mvcc.Delete{Span: mvcc.Span{Key: key}} }
	tombstoneKey := func(revision int64, position uint64) []byte {
		return append(encodeRevision(revision, position), tombstoneMark)
	}
	for name, test := range map[string]struct {
		last []mvcc.Op // in revision 3, after a, b and c were put in revision 2
		want [][]byte
	}{
		"only deletions": {
			last: []mvcc.Op{del("a"), del("b")},
			want: [][]byte{encodeRevision(2, 0), tombstoneKey(3, 0), tombstoneKey(3, 1)},
		},
		"deletions and a put": {
			last: []mvcc.Op{del("a"), &mvcc.Put{Key: "d"}, del("b")},
			want: [][]byte{encodeRevision(2, 0), encodeRevision(3, 0), tombstoneKey(3, 1), tombstoneKey(3, 2)},
		},
	} {
		var commands [][]byte
		for _, ops := range [][]mvcc.Op{{&mvcc.Put{Key: "a"}, &mvcc.Put{Key: "b"}, &mvcc.Put{Key: "c"}}, test.last} {
			command, err := kernel.AppendCommand(nil, &kernel.V3Write{Op: &mvcc.Txn{Then: ops}})
			require.NoError(t, err, name)
			commands = append(commands, command)
		}
		state := kernel.New()
		_, err := state.Apply(1, kernel.AppendBatch(nil, kernel.ClockSession{}, 0, 0, commands))
		require.NoError(t, err, name)

		file := write(t, state)
		db, err := openBolt(bytes.NewReader(file), int64(len(file)))
		require.NoError(t, err, name)
		var keys [][]byte
		var deleted []string
		require.NoError(t, db.each(bucketKeys, func(key, value []byte) error {
			keys = append(keys, key)
			_, tombstone, err := decodeRevision(key)
			if err != nil || !tombstone {
				return err
			}
			var kv mvccpb.KeyValue
			require.NoError(t, proto.Unmarshal(value, &kv), name)
			deleted = append(deleted, string(kv.Key))
			return nil
		}), name)
		require.Equal(t, test.want, keys, name)
		require.ElementsMatch(t, []string{"a", "b"}, deleted, name)
	}
}

// limitedWriter fails once it has received more than remaining bytes.
type limitedWriter struct{ remaining int }

func (w *limitedWriter) Write(p []byte) (int, error) {
	if w.remaining -= len(p); w.remaining < 0 {
		return 0, io.ErrClosedPipe
	}
	return len(p), nil
}

func TestWriteReportsFailureAtAnyPosition(t *testing.T) {
	state := sampleState(t, 60)
	size := len(write(t, state))
	for accepted := size - 1; accepted >= 0; accepted -= writtenPageBytes / 2 {
		require.ErrorIs(t, Write(t.Context(), &limitedWriter{remaining: accepted}, state.Snapshot(), 3), io.ErrClosedPipe)
	}
}

func TestWriteStopsWhenCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, Write(ctx, io.Discard, sampleState(t, 3000).Snapshot(), 1), context.Canceled)
}

// FuzzRead overwrites parts of a database. Whatever Read accepts must be a valid state, and writable.
func FuzzRead(f *testing.F) {
	state := sampleState(f, 60)
	fromHoldfast := withoutChecksum(write(f, state))
	fromEtcd := bytes.ReplaceAll(fromHoldfast, []byte(bucketHoldfast), []byte("holdfasu"))
	f.Add(false, uint32(0), []byte{}, uint32(0), []byte{})
	f.Add(true, uint32(2*writtenPageBytes+10), []byte{0xff, 0xff}, uint32(3*writtenPageBytes+16), []byte{1})
	f.Fuzz(func(t *testing.T, etcd bool, offset1 uint32, patch1 []byte, offset2 uint32, patch2 []byte) {
		file := slices.Clone(fromHoldfast)
		if etcd {
			copy(file, fromEtcd)
		}
		copy(file[int(offset1)%len(file):], patch1)
		copy(file[int(offset2)%len(file):], patch2)
		contents, err := read(file)
		if err != nil {
			return
		}
		var saved bytes.Buffer
		_, err = contents.State.Snapshot().WriteTo(&saved)
		require.NoError(t, err)
		_, err = kernel.LoadSnapshot(&saved)
		require.NoError(t, err)
		write(t, contents.State)
	})
}
