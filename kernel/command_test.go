package kernel

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// someCommands has every operation, and every field at least once.
func someCommands() []Command {
	return append(someV3Commands(),
		set("/a", "v"),
		withTTL(&KeyCommand{Op: OpSet, Path: "/d/e", Dir: true}, 60),
		withTTL(&KeyCommand{Op: OpSet, Path: "/a", Refresh: true}, 0),
		create("/ü/\xff", "\x00"),
		&KeyCommand{Op: OpCreateInOrder, Path: "/", Value: "v"},
		withTTL(&KeyCommand{Op: OpUpdate, Path: "/a", Value: "w"}, clustertime.MaxTTLSeconds),
		&KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "x", PrevValue: "w", PrevIndex: 1<<64 - 1},
		&KeyCommand{Op: OpDelete, Path: "/d", Dir: true, Recursive: true},
		&KeyCommand{Op: OpCompareAndDelete, Path: "/a", PrevIndex: 7},
		&Expire{},
		&AddMember{Member: Member{ID: 1 << 63, UID: 3, PeerURLs: []string{"http://h:2380", ""}}},
		&PublishMember{ID: 1 << 63, Name: "n", ClientURLs: []string{"http://h:2379"}},
		&UpdateMember{ID: 1 << 63},
		&UpdateMember{ID: 1 << 63, Self: true, Unpin: true},
		&RemoveMember{ID: 1 << 63},
		&AddMember{Member: Member{ID: 77, Learner: true}},
		&PromoteMember{ID: 77},
		&RemoveMember{ID: 77},
		&SetClusterVersion{Version: "3.4.0"},
		&PublishSettings{
			ID: 1, Capacity: Capacity{Memory: 1 << 30, Disk: 1 << 31}, QuotaBytes: 1 << 20,
			HistoryEvents: 10, Retention: Retention{Time: 5, Revisions: 6},
			DeadServerAfter: 7, SnapshotInterval: 8, SnapshotRetain: 9,
		},
		&RaiseFeatureLevel{Level: BuildFeatureLevel, Lineage: Lineage{1, 0xab}},
		&SetSecret{Name: "aws.access_key_id", Sealed: "\x01sealed"},
		&PutLogin{TokenHash: "token", User: "ann", Password: "password", TTL: clustertime.Second},
		&SetSecret{Name: "s", Sealed: "\xff"},
		&DeleteSecret{Name: "s"},
		&KeyCommand{Op: OpSet, Path: "/a", AccessRevision: 300},
		&SetQuota{Authorization: Authorization{AccessRevision: 7}, Bytes: 1 << 30},
		&SetLabel{Name: "name", Value: "v"},
		&StageChunk{
			Authorization: Authorization{AccessRevision: 7},
			RestoreID:     "r",
			Number:        1,
			Records:       "\x0bN\x00\x04/new\x01v\x02\x02",
		},
		&CommitRestore{
			Authorization: Authorization{AccessRevision: 7},
			RestoreID:     "other",
			Swap: Swap{
				Table:       "t",
				Overwrite:   true,
				Index:       1,
				MinIndex:    2,
				MinRevision: 8,
				Now:         3,
				Chunks:      5,
				Sum:         [32]byte{6},
			},
		},
		&AbortRestore{RestoreID: "r"},
		&AdvanceJob{
			Authorization: Authorization{AccessRevision: 7},
			JobID:         "j",
			Revision:      1,
			Step:          RestoreStep{Member: 2, Anywhere: true, Ended: true, AnyRevision: true, Text: "t"},
		},
		NewReplaceAccess(someAccess()),
	)
}

func TestCommandRoundTrip(t *testing.T) {
	for op, listed := range commandTypes {
		assert.Equal(t, op, listed.create().opcode())
		assert.True(t, slices.ContainsFunc(someCommands(), func(c Command) bool { return c.opcode() == op }),
			"someCommands lacks %T", listed.create())
	}
	for _, c := range someCommands() {
		b, err := AppendCommand([]byte("before"), c)
		require.NoError(t, err)
		require.Equal(t, "before", string(b[:6]))
		got, err := DecodeCommand(b[6:])
		require.NoError(t, err)
		assert.Equal(t, c, got)
		for cut := range len(b) - 6 {
			_, err := DecodeCommand(b[6 : 6+cut])
			assert.Error(t, err, "cut to %d bytes", cut)
		}
		_, err = DecodeCommand(append(b[6:], 0))
		assert.ErrorIs(t, err, ErrMalformed, "a byte too many")
	}
}

// A member of an earlier release stops at an operation that it cannot decode.
func TestOperationsAfterFirstReleaseRequireFeatureLevel(t *testing.T) {
	// The last operation of each family in the first release. Never change this list.
	firstRelease := []opcode{0x0108, 0x020c, 0x0304, 0x0404, 0x0506}
	for op := range opcode(math.MaxUint16) {
		listed := commandTypes[op]
		if listed.create == nil && op.keyOp() == 0 {
			continue
		}
		if slices.ContainsFunc(firstRelease, func(last opcode) bool { return op&familyMask == last&familyMask && op <= last }) {
			assert.Zero(t, listed.level, "operation %#04x belongs to the first release", op)
			continue
		}
		assert.Greater(t, listed.level, 1, "operation %#04x needs a level in commandTypes; see CONTRIBUTING.md", op)
		assert.LessOrEqual(t, listed.level, BuildFeatureLevel, "operation %#04x needs a higher BuildFeatureLevel", op)
	}
}

// unchecked encodes a command even if it is invalid.
func unchecked(cmd Command) []byte {
	return codec{out: binary.BigEndian.AppendUint16(nil, uint16(cmd.opcode()))}.run(cmd).out
}

// TestCommandSizeLimitsAreEnforcedAtBoundary: each limit allows its own value and no more, both when a command is
// encoded and when it is decoded.
func TestCommandSizeLimitsAreEnforcedAtBoundary(t *testing.T) {
	path := func(bytes int) string { return "/" + strings.Repeat("p", bytes-1) }
	deep := func(names int) string { return strings.Repeat("/n", names) }
	value := func(bytes int) string { return strings.Repeat("v", bytes) }
	urls := func(n, bytes int) []string {
		list := make([]string, n)
		for i := range list {
			list[i] = value(bytes)
		}
		return list
	}
	member := func(m Member) Command { m.ID = 1; return &AddMember{Member: m} }
	for _, test := range []struct {
		name      string
		good, bad Command
	}{
		{"path", set(path(tree.MaxPathBytes), ""), set(path(tree.MaxPathBytes+1), "")},
		{"depth", set(deep(tree.MaxDepth), ""), set(deep(tree.MaxDepth+1), "")},
		{"value", set("/a", value(tree.MaxValueBytes)), set("/a", value(tree.MaxValueBytes+1))},
		{
			"previous value",
			&KeyCommand{Op: OpCompareAndSwap, Path: "/a", PrevValue: value(tree.MaxValueBytes)},
			&KeyCommand{Op: OpCompareAndSwap, Path: "/a", PrevValue: value(tree.MaxValueBytes + 1)},
		},
		{"time to live", withTTL(set("/a", ""), clustertime.MaxTTLSeconds), withTTL(set("/a", ""), clustertime.MaxTTLSeconds+1)},
		{"cluster version", &SetClusterVersion{Version: value(MaxNameBytes)}, &SetClusterVersion{Version: value(MaxNameBytes + 1)}},
		{"secret's name", sealed(value(MaxNameBytes), "v"), sealed(value(MaxNameBytes+1), "v")},
		{"secret", sealed("s", value(MaxSecretBytes)), sealed("s", value(MaxSecretBytes+1))},
		{"member's name", member(Member{Name: value(MaxNameBytes)}), member(Member{Name: value(MaxNameBytes + 1)})},
		{"peer URLs", member(Member{PeerURLs: urls(MaxURLs, MaxURLBytes)}), member(Member{PeerURLs: urls(MaxURLs+1, 1)})},
		{"a peer URL", member(Member{PeerURLs: urls(1, MaxURLBytes)}), member(Member{PeerURLs: urls(1, MaxURLBytes+1)})},
		{"client URLs", member(Member{ClientURLs: urls(MaxURLs, MaxURLBytes)}), member(Member{ClientURLs: urls(MaxURLs+1, 1)})},
		{"a client URL", member(Member{ClientURLs: urls(1, MaxURLBytes)}), member(Member{ClientURLs: urls(1, MaxURLBytes+1)})},
	} {
		t.Run(test.name, func(t *testing.T) {
			b, err := AppendCommand(nil, test.good)
			require.NoError(t, err)
			require.LessOrEqual(t, len(b), MaxCommandBytes)
			assert.Equal(t, unchecked(test.good), b)
			got, err := DecodeCommand(b)
			require.NoError(t, err)
			assert.Equal(t, test.good, got)

			l := newLeader(t)
			l.do(test.good)
			snapshot := snapshotBytes(t, l.s)
			assert.Equal(t, snapshot, snapshotBytes(t, restored(t, snapshot)), "what may be written can be restored")

			b, err = AppendCommand([]byte{1}, test.bad)
			assert.ErrorIs(t, err, ErrLimit)
			assert.Equal(t, []byte{1}, b)
			_, err = DecodeCommand(unchecked(test.bad))
			assert.True(t, errors.Is(err, ErrLimit) || errors.Is(err, ErrMalformed), "%v", err)
		})
	}
}

func TestLargestCommandFitsInEntry(t *testing.T) {
	big := strings.Repeat("v", tree.MaxValueBytes)
	c := withTTL(&KeyCommand{
		Op:        OpCompareAndSwap,
		Path:      "/" + big[:tree.MaxPathBytes-1],
		Value:     big,
		PrevValue: big,
		PrevIndex: 1<<64 - 1,
	}, clustertime.MaxTTLSeconds)
	b, err := AppendCommand(nil, c)
	require.NoError(t, err)
	assert.LessOrEqual(t, len(b), MaxCommandBytes)
	l := newLeader(t)
	assert.Equal(t, CodeKeyNotFound, l.do(c).Err.Code)

	// A key with the longest path and value is in the tree, and twice in an event.
	l.must(set(c.Path, big))
	l.must(set(c.Path, big))
	snapshot := snapshotBytes(t, l.s)
	assert.Equal(t, snapshot, snapshotBytes(t, restored(t, snapshot)))
}

func TestOversizedEntriesAreRejected(t *testing.T) {
	session := ClockSession{Term: 1<<64 - 1, ArchiveRestores: 1<<64 - 1}
	tiny, err := AppendCommand(nil, &Expire{})
	require.NoError(t, err)
	many := func(n int) [][]byte {
		list := make([][]byte, n)
		for i := range list {
			list[i] = tiny
		}
		return list
	}
	b := AppendBatch(nil, session, clustertime.Max, 0, many(MaxCommandsPerEntry))
	assert.LessOrEqual(t, len(b), EntryOverheadBytes+MaxCommandsPerEntry*(len(tiny)+CommandOverheadBytes))
	_, err = New().Apply(1, b)
	assert.NoError(t, err)
	_, err = New().Apply(1, AppendBatch(nil, session, 0, 0, many(MaxCommandsPerEntry+1)))
	assert.ErrorIs(t, err, ErrMalformed)
	_, err = New().Apply(1, make([]byte, MaxBatchEntryBytes+1))
	assert.ErrorIs(t, err, ErrLimit)
	_, err = New().Apply(1, AppendBatch(nil, session, 0, 0, [][]byte{make([]byte, MaxCommandBytes+2)}))
	assert.ErrorIs(t, err, ErrMalformed)
}

// TestInvalidCommandEncodingsAreRejected: a newer version gives ErrNewerVersion. Anything that is not the
// canonical encoding gives ErrMalformed.
func TestInvalidCommandEncodingsAreRejected(t *testing.T) {
	entry := func(b ...byte) []byte { return b }
	command := func(b ...byte) []byte { return AppendBatch(nil, ClockSession{Term: 1}, 0, 0, [][]byte{b}) }
	for _, test := range []struct {
		name  string
		entry []byte
		want  error
	}{
		{"empty", nil, ErrMalformed},
		{"version alone", entry(4), ErrMalformed},
		{"version 0", entry(0, 0, 1, 0, 0, 0), ErrMalformed},
		{"older version", entry(1, 0, 1, 0, 0, 0), ErrMalformed},
		{"newer version", entry(entryVersion+1, 0), ErrNewerVersion},
		{"newer kind", entry(4, 2), ErrNewerVersion},
		{"no session", entry(4, 0), ErrMalformed},
		{"opening of term 0", entry(4, 1, 0, 0, 0), ErrMalformed},
		{"opening with bytes left over", entry(4, 1, 1, 0, 0, 0), ErrMalformed},
		{"a number too long", entry(4, 0, 0x81, 0x00, 0, 0, 0, 0), ErrMalformed},
		{"a number over 64 bits", entry(4, 0, 255, 255, 255, 255, 255, 255, 255, 255, 255, 2, 0, 0, 0), ErrMalformed},
		{"more commands than bytes", entry(4, 0, 1, 0, 0, 0, 200, 1), ErrMalformed},
		{"command longer than the entry", entry(4, 0, 1, 0, 0, 0, 1, 1, 9, 8), ErrMalformed},
		{"empty payload", command(1), ErrMalformed},
		{"operation alone", command(1, 1), ErrMalformed},
		{"family 0", command(0, 1), ErrMalformed},
		{"operation 0", command(1, 0), ErrMalformed},
		{"newer family", command(9, 1, 1, 2, 3), ErrNewerVersion},
		{"newer key operation", command(1, 99, 1, 2, 3), ErrNewerVersion},
		{"newer cluster operation", command(2, 31), ErrNewerVersion},
		{"a field where none belongs", command(1, 8, 1), ErrMalformed},
		{"unknown flags", command(1, 1, 0, 16, 2, '/', 'a', 0, 0, 0, 0), ErrMalformed},
		{"empty path", command(unchecked(set("", ""))...), ErrMalformed},
		{"path without its slash", command(unchecked(set("a", ""))...), ErrMalformed},
		{"no member", command(2, 4, 0), ErrMalformed},
		{"member 0", command(unchecked(&RemoveMember{})...), ErrMalformed},
		{"job without an ID", command(unchecked(&AdvanceJob{})...), ErrMalformed},
		{"time to live over the limit", command(unchecked(withTTL(set("/a", ""), clustertime.MaxTTLSeconds+1))...), ErrLimit},
		{"too deep", command(unchecked(set(strings.Repeat("/n", tree.MaxDepth+1), ""))...), ErrLimit},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := furnished(t)
			before := snapshotBytes(t, l.s)
			out, err := l.s.Apply(l.index+1, test.entry)
			assert.ErrorIs(t, err, test.want)
			for _, other := range []error{ErrMalformed, ErrNewerVersion, ErrLimit} {
				assert.Equal(t, other == test.want, errors.Is(err, other), "%v", err)
			}
			assert.Zero(t, out)
			assert.Equal(t, before, snapshotBytes(t, l.s), "the state is unchanged")
		})
	}
}

func TestApplyRejectsOldLogIndex(t *testing.T) {
	l := newLeader(t)
	l.must(set("/a", ""))
	before := snapshotBytes(t, l.s)
	for _, index := range []LogIndex{0, 1, 2} {
		_, err := l.s.Apply(index, AppendBatch(nil, l.session, 0, 0, nil))
		assert.ErrorIs(t, err, ErrMalformed)
	}
	assert.Equal(t, before, snapshotBytes(t, l.s))
	l.s.Skip(9)
	assert.EqualValues(t, 9, l.s.AppliedIndex())
	assert.EqualValues(t, 9, l.s.View().AppliedIndex)
	assert.EqualValues(t, 9, l.s.Snapshot().AppliedIndex())
	l.s.Skip(4)
	assert.EqualValues(t, 9, l.s.AppliedIndex(), "never backwards")
}

func TestOnlyCanonicalPathsAreValid(t *testing.T) {
	for _, p := range []string{"/", "/a", "/a/b", "/...", "/.a", "/a..", "/ ", "/\x00", "/ü", "/\xff", "/_a", "/a//"[:2]} {
		assert.True(t, tree.ValidPath(p), "%q", p)
	}
	for _, p := range []string{"", "a", "a/b", "//", "/a/", "/a//b", "//a", "/.", "/..", "/a/./b", "/a/..", "/../a"} {
		assert.False(t, tree.ValidPath(p), "%q", p)
		_, err := AppendCommand(nil, &KeyCommand{Op: OpSet, Path: p})
		assert.ErrorIs(t, err, ErrMalformed, "%q", p)
	}
	assert.False(t, tree.ValidPath("/"+strings.Repeat("a", tree.MaxPathBytes)))
	assert.False(t, tree.ValidPath(strings.Repeat("/a", tree.MaxDepth+1)))
	_, err := AppendCommand(nil, &AddMember{})
	assert.ErrorIs(t, err, ErrMalformed)
	_, err = AppendCommand(nil, nil)
	assert.ErrorIs(t, err, ErrMalformed)
}

// TestErrorMessagesMatchEtcd: the texts are those of etcd.
func TestErrorMessagesMatchEtcd(t *testing.T) {
	for code, want := range map[Code]string{
		100: "Key not found",
		101: "Compare failed",
		102: "Not a file",
		103: "Reached the max number of peers in the cluster",
		104: "Not a directory",
		105: "Key already exists",
		107: "Root is read only",
		108: "Directory not empty",
		109: "Peer address has existed",
		209: "Invalid field",
		401: "The event in requested index is outdated and cleared",
		1:   "Unknown error",
	} {
		assert.Equal(t, want, code.Message())
	}
	assert.EqualError(t, &Error{Code: 100, Cause: "/a"}, "100: Key not found (/a)")
}
