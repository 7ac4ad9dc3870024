package kernel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// settled returns a state with every kind of record, and more events than the history can keep.
func settled(t testing.TB) *leader {
	l := newLeader(t)
	l.resize(8)
	l.must(&SetClusterVersion{Version: "3.4.0"})
	l.must(&RaiseFeatureLevel{Level: BuildFeatureLevel, Lineage: Lineage{7}})
	l.must(&AddMember{Member: Member{ID: 9, Name: "n", PeerURLs: []string{"http://h:2380"}}})
	l.must(&AddMember{Member: Member{ID: 2, ClientURLs: []string{"http://i:2379"}}})
	l.must(&AddMember{Member: Member{ID: 5}})
	l.must(&RemoveMember{ID: 5})
	l.must(sealed("s", "sealed"))
	l.must(sealed("a-b", "sealed, too"))
	off := someAccess()
	off.Enabled = false
	l.must(NewReplaceAccess(off))
	l.advance(3 * clustertime.Second)
	l.must(withTTL(set("/d/e/k", "v"), 5))
	l.must(withTTL(mkdir("/t"), 9))
	l.must(set("/d/_h", strings.Repeat("h", 300)))
	l.must(withTTL(&KeyCommand{Op: OpUpdate, Path: "/d/e/k", Refresh: true}, 6))
	l.must(set("/a", ""))
	l.must(set("/a", "\xff"))
	l.must(remove("/d/_h"))
	l.do(remove("/nothing"))
	l.v3(&GrantLease{ID: 4, TTL: 9}, put("k", "1", 0), put("gone", "", 0), put("k", "2", 4), &Compact{Revision: 3})
	l.v3(&V3Write{Op: &mvcc.Delete{Span: mvcc.Span{Key: "gone"}}})
	l.open(ClockSession{Term: 4, ArchiveRestores: 2})
	l.advance(clustertime.Second)
	l.must(&KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "z", PrevValue: "\xff"})
	return l
}

// TestStateLoadedFromSnapshotBehavesLikeOriginal: a restored state writes the same snapshot as the original, and has the
// same results for later entries.
func TestStateLoadedFromSnapshotBehavesLikeOriginal(t *testing.T) {
	l := settled(t)
	snapshot := snapshotBytes(t, l.s)
	other := &leader{t: t, s: restored(t, snapshot), index: l.index, session: l.session, elapsed: l.elapsed}
	require.Equal(t, snapshot, snapshotBytes(t, other.s))
	for step, c := range append(someCommands(), &Expire{}, set("/a", "1"), &Expire{}) {
		for _, x := range []*leader{l, other} {
			x.advance(4 * clustertime.Second)
		}
		a := l.batch(c)
		b := other.batch(c)
		require.Equal(t, a, b, "step %d", step)
		require.Equal(t, l.s.HistoryHash(), other.s.HistoryHash(), "step %d", step)
		require.Equal(t, l.s.View().Clock, other.s.View().Clock)
		require.Equal(t, snapshotBytes(t, l.s), snapshotBytes(t, other.s), "step %d", step)
	}
	require.Equal(t, l.s.Snapshot().StateHash(), other.s.Snapshot().StateHash())
}

// TestSnapshotIsImmutable: a snapshot or view does not change while the state, and each of
// several copies, does.
func TestSnapshotIsImmutable(t *testing.T) {
	l := newLeader(t)
	for i := range 3000 {
		l.must(set(fmt.Sprintf("/d%d/k%d", i%13, i), "before"))
	}
	type copied struct {
		snapshot *Snapshot
		view     *View
		bytes    []byte
		paths    []string
		hash     string
	}
	var copies []copied
	for round := range 5 {
		c := copied{snapshot: l.s.Snapshot(), view: l.s.View(), bytes: snapshotBytes(t, l.s), paths: paths(l.s.View())}
		c.hash = c.snapshot.StateHash()
		copies = append(copies, c)
		for i := range 3000 {
			switch i % 3 {
			case 0:
				l.do(set(fmt.Sprintf("/d%d/k%d", i%13, i), fmt.Sprint(round)))
			case 1:
				l.do(remove(fmt.Sprintf("/d%d/k%d", i%13, i+round)))
			default:
				l.do(withTTL(set(fmt.Sprintf("/new%d/k%d", round, i), ""), 1))
			}
		}
		l.do(&KeyCommand{Op: OpDelete, Path: fmt.Sprintf("/d%d", round), Recursive: true})
	}
	for i, c := range copies {
		var b bytes.Buffer
		_, err := c.snapshot.WriteTo(&b)
		require.NoError(t, err)
		require.True(t, bytes.Equal(c.bytes, b.Bytes()), "copy %d", i)
		require.Equal(t, c.hash, c.snapshot.StateHash())
		require.Equal(t, c.paths, paths(c.view))
	}
	checkState(t, l.s)
}

// TestViewsCanBeReadDuringApply reads views and snapshots in other goroutines while the state changes.
// The race detector must find nothing.
func TestViewsCanBeReadDuringApply(t *testing.T) {
	l := newLeader(t)
	done := make(chan error)
	const readers = 20
	for i := range readers {
		for k := range 100 {
			l.do(set(fmt.Sprintf("/d%d/k%d", k%7, k+i), "v"))
		}
		l.do(remove(fmt.Sprintf("/d%d/k%d", i%7, i)))
		view := l.s.View()
		snapshot := l.s.Snapshot()
		go func() {
			if len(paths(view)) != view.Len() {
				done <- errors.New("a view that lists another number than it has")
				return
			}
			_, err := snapshot.WriteTo(io.Discard)
			done <- err
		}()
	}
	for range readers {
		assert.NoError(t, <-done)
	}
}

// TestLoadSnapshotDetectsCorruption flips each byte of a snapshot, and truncates it at each length.
func TestLoadSnapshotDetectsCorruption(t *testing.T) {
	good := snapshotBytes(t, settled(t).s)
	for i := range good {
		for _, mask := range []byte{1, 0x80, 0xff} {
			bad := bytes.Clone(good)
			bad[i] ^= mask
			s, err := LoadSnapshot(bytes.NewReader(bad))
			require.Error(t, err, "byte %d of %d", i, len(good))
			require.Nil(t, s)
			surveyed, again := InspectSnapshot(bytes.NewReader(bad))
			require.Error(t, again, "byte %d of %d", i, len(good))
			require.Nil(t, surveyed)
			require.True(t, errors.Is(err, ErrMalformed) || i == len(snapshotMagic) && errors.Is(err, ErrNewerVersion),
				"byte %d: %v", i, err)
		}
		_, err := LoadSnapshot(bytes.NewReader(good[:i]))
		require.ErrorIs(t, err, ErrMalformed, "cut at %d", i)
	}
	_, err := LoadSnapshot(bytes.NewReader(append(bytes.Clone(good), 0)))
	require.ErrorIs(t, err, ErrMalformed, "a byte too many")
	_, err = LoadSnapshot(bytes.NewReader(append(bytes.Clone(good), good[len(snapshotMagic)+1:]...)))
	require.ErrorIs(t, err, ErrMalformed, "blocks after the end")
	newer := bytes.Clone(good)
	newer[len(snapshotMagic)]++
	_, err = LoadSnapshot(bytes.NewReader(newer))
	require.ErrorIs(t, err, ErrNewerVersion)
	require.NotErrorIs(t, err, ErrMalformed)
	_, err = LoadSnapshot(strings.NewReader(snapshotMagic + "\x01"))
	require.ErrorContains(t, err, "format version 1 is from a pre-release build")
	s := settled(t).s
	s.level++
	_, err = LoadSnapshot(bytes.NewReader(snapshotBytes(t, s)))
	require.ErrorIs(t, err, ErrNewerVersion)
}

// TestLoadSnapshotDetectsMissingBlocks: each block has its own checksum. So lost, repeated or swapped
// blocks must be found by the order of the records and the counts.
func TestLoadSnapshotDetectsMissingBlocks(t *testing.T) {
	l := newLeader(t)
	for i := range 1500 {
		l.must(set(fmt.Sprintf("/k%04d", i), strings.Repeat("v", 200)))
	}
	good := snapshotBytes(t, l.s)
	head, blocks := splitBlocks(t, good)
	require.Greater(t, len(blocks), 8)
	restore := func(list ...[]byte) error {
		_, err := LoadSnapshot(bytes.NewReader(append(bytes.Clone(head), bytes.Join(list, nil)...)))
		return err
	}
	require.NoError(t, restore(blocks...))
	for i := range blocks {
		without := append(append([][]byte{}, blocks[:i]...), blocks[i+1:]...)
		require.ErrorIs(t, restore(without...), ErrMalformed, "without block %d", i)
		twice := append(append([][]byte{}, blocks[:i+1]...), blocks[i:]...)
		require.ErrorIs(t, restore(twice...), ErrMalformed, "block %d twice", i)
		if i > 0 {
			swapped := append([][]byte{}, blocks...)
			swapped[i-1], swapped[i] = swapped[i], swapped[i-1]
			require.ErrorIs(t, restore(swapped...), ErrMalformed, "blocks %d and %d swapped", i-1, i)
		}
	}
	for _, b := range blocks {
		require.LessOrEqual(t, len(b), snapshotBlockBytes+blockHeaderBytes)
	}
}

func splitBlocks(t require.TestingT, snapshot []byte) (head []byte, blocks [][]byte) {
	head, rest := snapshot[:len(snapshotMagic)+1], snapshot[len(snapshotMagic)+1:]
	for len(rest) > 0 {
		require.Greater(t, len(rest), blockHeaderBytes)
		n := blockHeaderBytes + int(binary.BigEndian.Uint32(rest))
		blocks = append(blocks, rest[:n])
		rest = rest[n:]
	}
	return head, blocks
}

// snapshotOf makes a snapshot of the given records with a correct checksum, as a faulty writer
// would.
func snapshotOf(records ...[]byte) []byte {
	body := []byte{}
	for _, rec := range records {
		body = append(binary.AppendUvarint(body, uint64(len(rec))), rec...)
	}
	out := append([]byte(snapshotMagic), snapshotVersion)
	out = binary.BigEndian.AppendUint32(out, uint32(len(body)))
	out = binary.BigEndian.AppendUint32(out, crc32.Checksum(body, castagnoli))
	return append(out, body...)
}

// withChecksums corrects the checksum of each complete block of a snapshot.
func withChecksums(snapshot []byte) []byte {
	out := bytes.Clone(snapshot)
	for at := len(snapshotMagic) + 1; at+blockHeaderBytes < len(out); {
		n := int(binary.BigEndian.Uint32(out[at:]))
		body := out[at+blockHeaderBytes:]
		if n > len(body) {
			break
		}
		binary.BigEndian.PutUint32(out[at+4:], crc32.Checksum(body[:n], castagnoli))
		at += blockHeaderBytes + n
	}
	return out
}

// TestLoadSnapshotRejectsInvalidRecords: records that no state can have give an error, even with a correct
// checksum.
func TestLoadSnapshotRejectsInvalidRecords(t *testing.T) {
	// The flags of an encoded node; see docs/internals/formats.md.
	const nodeHasTTL, nodeUnknownFlag = 1 << 1, 1 << 2
	s := &State{index: 5, cluster: memberTable{lastUID: 2}, settings: Settings{HistoryEvents: 3}}
	stateOf := func(change func(*State)) []byte {
		c := *s
		if change != nil {
			change(&c)
		}
		return c.appendStateRecord(nil)
	}
	state := stateOf(nil)
	member := func(id, uid uint64) []byte {
		return appendMember([]byte{recordMember}, &Member{ID: id, UID: uid})
	}
	removed := func(id uint64) []byte { return binary.BigEndian.AppendUint64([]byte{recordRemoved}, id) }
	node := func(n tree.Node) []byte { return tree.AppendNode([]byte{recordNode}, &n) }
	key := func(path string) []byte { return node(tree.Node{Path: path, Created: 1, Modified: 1}) }
	event := func(index tree.Index) []byte {
		return tree.AppendEvent([]byte{recordEvent}, &tree.Event{Action: tree.ActionInternal, Index: index})
	}
	secret := func(name, value string) []byte {
		return appendSecret([]byte{recordSecret}, &Secret{Name: name, Sealed: value})
	}
	endWith := func(secrets byte) []byte { return []byte{recordEnd, 0, 0, 0, 0, secrets, 0, 0} }
	end := func(members, removed, nodes, events byte) []byte {
		return []byte{recordEnd, members, removed, nodes, events, 0, 0, 0}
	}
	records := func(list ...[]byte) [][]byte { return list }
	type tests []struct {
		name    string
		records [][]byte
	}
	for _, test := range (tests{
		{"nothing but a state", records(state, end(0, 0, 0, 0))},
		{
			"one of each",
			records(state, member(1, 2), member(2, 1), removed(3), removed(1<<63), key("/a"), key("/b"), event(4),
				event(5), end(2, 2, 2, 2)),
		},
		{"secrets", records(state, secret("a", "v"), secret("b", "v"), endWith(2))},
		{"a full event history", records(state, event(3), event(4), event(5), end(0, 0, 0, 3))},
	}) {
		_, err := LoadSnapshot(bytes.NewReader(snapshotOf(test.records...)))
		assert.NoError(t, err, test.name)
	}
	// InspectSnapshot cannot find what only the whole tree shows.
	hidden := []string{"a node without its directory", "a node below a key"}
	for _, test := range (tests{
		{"no records", nil},
		{"no state", records(end(0, 0, 0, 0))},
		{"a state twice", records(state, state, end(0, 0, 0, 0))},
		{"an empty record", records(state, []byte{}, end(0, 0, 0, 0))},
		{"an unknown record", records(state, []byte{'?'}, end(0, 0, 0, 0))},
		{"no end", records(state, key("/a"))},
		{"a record after the end", records(state, end(0, 0, 0, 0), key("/a"))},
		{"a member after a node", records(state, key("/a"), member(1, 1), end(1, 0, 1, 0))},
		{"a node after an event", records(state, event(5), key("/a"), end(0, 0, 1, 1))},
		{"a history for 0 events", records(stateOf(func(s *State) { s.settings.HistoryEvents = 0 }), end(0, 0, 0, 0))},
		{
			"a history for too many events",
			records(stateOf(func(s *State) { s.settings.HistoryEvents = MaxHistoryEvents + 1 }), end(0, 0, 0, 0)),
		},
		{"a session opened in the future", records(stateOf(func(s *State) { s.clock.base = 1 }), end(0, 0, 0, 0))},
		{"a time out of range", records(stateOf(func(s *State) { s.clock.now = clustertime.Max + 1 }), end(0, 0, 0, 0))},
		{
			"a version too long",
			records(stateOf(func(s *State) { s.version = strings.Repeat("v", MaxNameBytes+1) }), end(0, 0, 0, 0)),
		},
		{"member 0", records(state, member(0, 1), end(1, 0, 0, 0))},
		{"a member without a UID", records(state, member(1, 0), end(1, 0, 0, 0))},
		{"a UID never given", records(state, member(1, 3), end(1, 0, 0, 0))},
		{"a UID given twice", records(state, member(1, 1), member(2, 1), end(2, 0, 0, 0))},
		{"members out of order", records(state, member(2, 1), member(1, 2), end(2, 0, 0, 0))},
		{"a member twice", records(state, member(1, 1), member(1, 2), end(2, 0, 0, 0))},
		{"a member both known and removed", records(state, member(1, 1), removed(1), end(1, 1, 0, 0))},
		{"a member removed twice", records(state, removed(1), removed(1), end(0, 2, 0, 0))},
		{"removed member 0", records(state, removed(0), end(0, 1, 0, 0))},
		{"a secret without a name", records(state, secret("", "v"), endWith(1))},
		{"a secret with another name", records(state, secret("a/b", "v"), endWith(1))},
		{"a secret without a value", records(state, secret("a", ""), endWith(1))},
		{"a secret twice", records(state, secret("a", "v"), secret("a", "v"), endWith(2))},
		{"secrets out of order", records(state, secret("b", "v"), secret("a", "v"), endWith(2))},
		{"a secret after a node", records(state, key("/a"), secret("a", "v"), []byte{recordEnd, 0, 0, 1, 0, 1, 0, 0})},
		{"secrets counted wrong", records(state, secret("a", "v"), endWith(2))},
		{"secrets not counted", records(state, secret("a", "v"), end(0, 0, 0, 0))},
		{"labels missing", records(state, appendEnd(nil, endRecord{labels: 1}))},
		{"users and roles missing", records(state, appendEnd(nil, endRecord{accessRevision: 1}))},
		{"a level without a lineage", records(stateOf(func(s *State) { s.level = 1 }), end(0, 0, 0, 0))},
		{"a quota out of range", records(stateOf(func(s *State) { s.settings.QuotaBytes = 1 }), end(0, 0, 0, 0))},
		{"secrets missing", records(state, endWith(1))},
		{"the root", records(state, node(tree.Node{Path: "/", Dir: true, Created: 1, Modified: 1}), end(0, 0, 1, 0))},
		{"a path not canonical", records(state, key("/a/"), end(0, 0, 1, 0))},
		{"a node without its directory", records(state, key("/a/b"), end(0, 0, 1, 0))},
		{"a node below a key", records(state, key("/a"), key("/a/b"), end(0, 0, 2, 0))},
		{"nodes out of order", records(state, key("/b"), key("/a"), end(0, 0, 2, 0))},
		{"a node twice", records(state, key("/a"), key("/a"), end(0, 0, 2, 0))},
		{
			"a directory with a value",
			records(state, node(tree.Node{Path: "/a", Dir: true, Value: "v", Created: 1, Modified: 1}), end(0, 0, 1, 0)),
		},
		{"a node without indices", records(state, node(tree.Node{Path: "/a"}), end(0, 0, 1, 0))},
		{"a node changed before it was made", records(state, node(tree.Node{Path: "/a", Created: 2, Modified: 1}), end(0, 0, 1, 0))},
		{"a node from the future", records(state, node(tree.Node{Path: "/a", Created: 1, Modified: 6}), end(0, 0, 1, 0))},
		{
			"a deadline out of range",
			records(state, node(tree.Node{Path: "/a", Created: 1, Modified: 1, Deadline: clustertime.MaxDeadline + 1}),
				end(0, 0, 1, 0)),
		},
		{"a deadline of none", records(state, []byte{recordNode, nodeHasTTL, 2, '/', 'a', 0, 1, 1, 0}, end(0, 0, 1, 0))},
		{"a node with unknown flags", records(state, []byte{recordNode, nodeUnknownFlag, 2, '/', 'a', 0, 1, 1}, end(0, 0, 1, 0))},
		{"more events than the capacity", records(state, event(2), event(3), event(4), event(5), end(0, 0, 0, 4))},
		{"a gap between events", records(state, event(3), event(5), end(0, 0, 0, 2))},
		{"the last event missing", records(state, event(3), event(4), end(0, 0, 0, 2))},
		{"an event from the future", records(state, event(6), end(0, 0, 0, 1))},
		{"an event without an index", records(stateOf(func(s *State) { s.index = 0 }), event(0), end(0, 0, 0, 1))},
		{
			"an internal event with a node",
			records(state,
				tree.AppendEvent([]byte{recordEvent}, &tree.Event{
					Index: 5,
					Node:  &tree.Node{Path: "/a", Created: 1, Modified: 1},
				}),
				end(0, 0, 0, 1)),
		},
		{
			"a set without a node",
			records(state, tree.AppendEvent([]byte{recordEvent}, &tree.Event{Action: tree.ActionSet, Index: 5}),
				end(0, 0, 0, 1)),
		},
		{
			"an unknown action",
			records(state, tree.AppendEvent([]byte{recordEvent}, &tree.Event{Action: tree.ActionExpire + 1, Index: 5}),
				end(0, 0, 0, 1)),
		},
		{"members counted wrong", records(state, member(1, 1), end(0, 0, 0, 0))},
		{"removed members counted wrong", records(state, end(0, 1, 0, 0))},
		{"nodes counted wrong", records(state, key("/a"), end(0, 0, 2, 0))},
		{"events counted wrong", records(state, event(5), end(0, 0, 0, 0))},
		{"bytes left over in a record", records(append(bytes.Clone(state), 0), end(0, 0, 0, 0))},
	}) {
		s, err := LoadSnapshot(bytes.NewReader(snapshotOf(test.records...)))
		assert.ErrorIs(t, err, ErrMalformed, test.name)
		assert.Nil(t, s, test.name)
		_, err = InspectSnapshot(bytes.NewReader(snapshotOf(test.records...)))
		if slices.Contains(hidden, test.name) {
			assert.NoError(t, err, test.name)
		} else {
			assert.ErrorIs(t, err, ErrMalformed, test.name)
		}
	}
}

// TestLoadSnapshotReturnsReadErrors: the error of a failing disk is not ErrMalformed. A reader that returns
// one byte at a time works.
func TestLoadSnapshotReturnsReadErrors(t *testing.T) {
	good := snapshotBytes(t, settled(t).s)
	broken := errors.New("broken")
	for _, at := range []int{0, 5, 9, 12, len(good) / 2, len(good)} {
		_, err := LoadSnapshot(io.MultiReader(bytes.NewReader(good[:at]), iotest.ErrReader(broken)))
		assert.ErrorIs(t, err, broken, "after %d bytes", at)
		assert.NotErrorIs(t, err, ErrMalformed)
	}
	s, err := LoadSnapshot(iotest.OneByteReader(bytes.NewReader(good)))
	require.NoError(t, err)
	assert.Equal(t, good, snapshotBytes(t, s))
}

// full is a writer that fails after this many bytes.
type full struct{ room int64 }

var errFull = errors.New("no space left")

func (f *full) Write(b []byte) (int, error) {
	n := min(int64(len(b)), f.room)
	f.room -= n
	if n < int64(len(b)) {
		return int(n), errFull
	}
	return int(n), nil
}

func TestSnapshotReturnsWriteErrors(t *testing.T) {
	snapshot := settled(t).s.Snapshot()
	size, err := snapshot.WriteTo(&full{room: 1 << 30})
	require.NoError(t, err)
	for room := range size {
		n, err := snapshot.WriteTo(&full{room: room})
		assert.ErrorIs(t, err, errFull)
		assert.Equal(t, room, n)
	}
}

// TestEncodedSizeMatchesBytesWritten: the result is the exact number of bytes written, for records of all sizes,
// and the samples are nodes.
func TestEncodedSizeMatchesBytesWritten(t *testing.T) {
	check := func(s *State) {
		t.Helper()
		nodes := 0
		size := s.Snapshot().EncodedSize(func(record []byte) {
			if record[0] == recordV3 {
				return
			}
			nodes++
			r := &wire.Reader{Rest: record[1:]}
			n := tree.ReadNode(r)
			require.NoError(t, r.End())
			require.Equal(t, s.tree.Get(n.Path), n)
		})
		require.EqualValues(t, len(snapshotBytes(t, s)), size)
		require.GreaterOrEqual(t, nodes, min(s.tree.Len(), sampledFirst))
		require.LessOrEqual(t, nodes, sampledFirst+s.tree.Len()/sampledEach)
	}
	check(New())
	check(settled(t).s)
	rapid.Check(t, func(rt *rapid.T) {
		l := newLeader(t)
		for range rapid.IntRange(1, 8).Draw(rt, "keys") {
			size := rapid.SampledFrom([]int{
				0, 127, 5000, 16383, snapshotBlockBytes - 40, snapshotBlockBytes, tree.MaxValueBytes,
			}).Draw(rt, "size")
			size = max(0, min(size+rapid.IntRange(-40, 40).Draw(rt, "off"), tree.MaxValueBytes))
			c := set(fmt.Sprintf("/d%d/k%d",
				rapid.IntRange(0, 2).Draw(rt, "dir"), rapid.IntRange(0, 9).Draw(rt, "key")), strings.Repeat("v", size))
			if rapid.Bool().Draw(rt, "ttl") {
				c = withTTL(c, 1000)
			}
			l.do(c)
		}
		check(l.s)
	})
	l := newLeader(t)
	for i := range 2000 {
		l.must(set(fmt.Sprintf("/many/%d", i), strings.Repeat("v", i)))
	}
	check(l.s)
	for v := uint64(1); ; v <<= 1 {
		for _, n := range []uint64{v - 1, v, v + 1} {
			require.Len(t, binary.AppendUvarint(nil, n), wire.UvarintSize(n), n)
		}
		if v == 1<<63 {
			break
		}
	}
}

// TestInspectSnapshotCountsContents compares the counts with the contents of the state.
func TestInspectSnapshotCountsContents(t *testing.T) {
	l := settled(t)
	snapshot := snapshotBytes(t, l.s)
	found, err := InspectSnapshot(iotest.OneByteReader(bytes.NewReader(snapshot)))
	require.NoError(t, err)
	sizes := l.s.Sizes()
	dirs := uint64(0)
	l.s.tree.Scan(func(_ string, n *tree.Node) bool {
		if n.Dir {
			dirs++
		}
		return true
	})
	require.Positive(t, dirs)
	assert.Equal(t, l.s.appliedIndex, found.AppliedIndex)
	assert.Equal(t, l.s.index, found.Index)
	assert.Equal(t, l.s.Snapshot().Index(), found.Index)
	assert.EqualValues(t, sizes.Members, found.Members.Count)
	assert.EqualValues(t, len(l.s.cluster.removed), found.Removed.Count)
	assert.Equal(t, dirs, found.Dirs.Count)
	assert.EqualValues(t, sizes.Nodes, found.Dirs.Count+found.Keys.Count)
	assert.EqualValues(t, sizes.Deadlines, found.WithTTL.Count)
	assert.EqualValues(t, sizes.Events, found.Events.Count)
	bytes := found.Members.Bytes + found.Removed.Bytes + found.Dirs.Bytes + found.Keys.Bytes + found.Events.Bytes
	assert.Less(t, bytes, uint64(len(snapshot)))
	assert.Greater(t, bytes, uint64(len(snapshot))*2/3)
	assert.Equal(t, uint64(9), found.Removed.Bytes, "a kind and an id")
}

func TestInspectSnapshotMeasuresStore(t *testing.T) {
	l := settled(t)
	l.must(&SetQuota{Bytes: 64 * mib})
	l.v3(&GrantLease{ID: 99, TTL: 60}, put("k", "old", 0), put("k", "new value", 99))
	found, err := InspectSnapshot(bytes.NewReader(snapshotBytes(t, l.s)))
	require.NoError(t, err)
	assert.Equal(t, l.s.Usage().Size, found.Size)
	assert.Equal(t, l.s.Sizes().Revision, found.Revision)
	assert.EqualValues(t, 64*mib, found.QuotaOverride)
}
