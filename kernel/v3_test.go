package kernel

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"

	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func put(key, value string, lease int64) *V3Write {
	return &V3Write{Op: &mvcc.Put{Key: key, Value: value, Lease: lease}}
}

// v3 applies v3 commands that have to succeed, and returns the last result.
func (l *leader) v3(list ...Command) (last *V3Result) {
	l.t.Helper()
	for _, c := range list {
		r := l.do(c)
		require.Nil(l.t, r.Err)
		require.NoError(l.t, r.V3.Err)
		last = r.V3
	}
	return last
}

// someV3Commands has every v3 operation, and every field at least once.
func someV3Commands() []Command {
	span := mvcc.Span{Key: "a", End: "z"}
	return []Command{
		&GrantLease{V3Header: V3Header{ClientName: "alice", ClientAddress: "::1"}, ID: -7, TTL: 3},
		put("a", "1", -7), put("b", "2", 0),
		&V3Write{
			MaxScan:  200,
			V3Header: V3Header{AccessRevision: 9, Restricted: true, Roles: []string{"app", "web"}},
			Op: &mvcc.Txn{
				If: []mvcc.Compare{{Span: span, Field: mvcc.FieldValue, Relation: mvcc.NotEqual, Value: "x", Number: -1}},
				Then: []mvcc.Op{&mvcc.Put{Key: "a", IgnoreValue: true, IgnoreLease: true}, &mvcc.Txn{Then: []mvcc.Op{
					&mvcc.Delete{Span: mvcc.Span{Key: "b"}},
				}}},
				Else: []mvcc.Op{&mvcc.Range{
					Span:       span,
					Revision:   1,
					Limit:      2,
					CountOnly:  true,
					SortBy:     mvcc.FieldMod,
					Descending: true,
					MinMod:     3,
					MaxMod:     4,
					MinCreate:  5,
					MaxCreate:  6,
				}},
			},
		},
		&Compact{Revision: 3},
		&GrantLease{V3Header: V3Header{AccessRevision: 9, Restricted: true}, ID: 9, TTL: 60, Owner: "ann"},
		&RenewLeases{IDs: []int64{-7, 8}},
		&RevokeLease{ID: -7},
		&Revert{Events: "\x01", After: 3, AsOf: 5},
	}
}

func TestV2AndV3ShareStorageQuota(t *testing.T) {
	l := newLeader(t)
	l.must(&SetQuota{Bytes: MinQuotaBytes})
	l.v3(put("k", strings.Repeat("v", MinQuotaBytes-mvcc.OverheadBytes-1), 0))
	assert.Equal(t, CodeQuotaExceeded, l.do(set("/a", "")).Err.Code)
	assert.Equal(t, mvcc.ErrNoSpace, l.do(&GrantLease{ID: 1}).V3.Err)
	l.v3(&V3Write{Op: &mvcc.Delete{Span: mvcc.Span{Key: "k"}}})
	l.must(set("/a", strings.Repeat("v", 700)))
	assert.Equal(t, mvcc.ErrNoSpace, l.do(put("k", "", 0)).V3.Err)
}

func TestV3CommandWithStaleAuthRevisionIsRejected(t *testing.T) {
	l := newLeader(t)
	l.must(NewReplaceAccess(someAccess()))
	for _, c := range someV3Commands() {
		r := l.do(c)
		assert.Equal(t, CodeAccessChanged, r.Err.Code, "%T", c)
		assert.Nil(t, r.V3)
	}
}

// A restore and a recovery keep keys and leases, and continue at a compacted revision that no client has seen.
func TestV3RevisionNeverGoesBackward(t *testing.T) {
	from := newLeader(t)
	to := newLeader(t)
	from.v3(&GrantLease{ID: 1, TTL: 10}, put("leased", "", 1))
	for i := range 6 {
		from.v3(put(fmt.Sprint(i%3), strings.Repeat("v", mvcc.DefaultRequestBytes), 0))
	}
	for range 20 {
		to.v3(put("old", "", 0))
	}
	to.v3(&GrantLease{ID: 2})
	s := NewStager("r", func(c Command) error {
		to.s = restored(t, snapshotBytes(t, to.s)) // staged data survives a snapshot
		to.must(c)
		return nil
	})
	archive := snapshotBytes(t, from.s)
	info, err := InspectSnapshot(bytes.NewReader(archive))
	require.NoError(t, err)
	assert.Equal(t, []uint64{4, 7, 1}, []uint64{info.V3Keys.Count, info.V3Events.Count, info.Leases.Count})
	assert.EqualValues(t, len(archive), from.s.Snapshot().EncodedSize(func([]byte) {}))
	w, err := s.Snapshot(bytes.NewReader(archive))
	require.NoError(t, err)
	assert.NotEqual(t, from.s.Snapshot().StateHash(), to.s.Snapshot().StateHash())
	require.NoError(t, s.Swap(w))
	assert.Equal(t, from.s.Snapshot().StateHash(), to.s.Snapshot().StateHash())
	assert.Equal(t, []int64{21 + indexStep, 21 + indexStep}, []int64{to.s.Sizes().Revision, to.s.Sizes().Compacted})

	recovered := to.s.Copy()
	recovered.KeepOnlyMember(Member{ID: 1}, 0, Lineage{1}, to.index, 0)
	assert.Equal(t, from.s.Snapshot().StateHash(), recovered.Snapshot().StateHash())
	assert.Equal(t, []int64{21 + 2*indexStep, 21 + 2*indexStep}, []int64{
		recovered.Sizes().Revision, recovered.Sizes().Compacted,
	})

	to.open(ClockSession{Term: 1, ArchiveRestores: 1})
	to.advance(10 * clustertime.Second)
	assert.Len(t, to.batch(&Expire{}).Changes, 1, "the restored lease expires")
}

// An entry with a command that is too large could not be applied, and would stop every member.
func TestV3CommandSizeIsLimited(t *testing.T) {
	value := strings.Repeat("v", mvcc.MaxRequestBytes-1)
	large := &V3Write{Op: &mvcc.Txn{Then: []mvcc.Op{put("a", value, 0).Op, put("b", value, 0).Op}}}
	_, err := AppendCommand(nil, large)
	assert.ErrorIs(t, err, ErrLimit)
	_, err = DecodeCommand(unchecked(large))
	assert.ErrorIs(t, err, ErrLimit)

	deep := append(unchecked(&V3Write{}), bytes.Repeat([]byte{kindTxn, 0, 1}, 1<<18)...)
	_, err = DecodeCommand(deep)
	assert.ErrorContains(t, err, "nested too deeply")
}

// A key of the maximum size fits into a command, a snapshot with its history, and the chunk of a restore.
func TestLargestV3KeyFitsInCommandAndSnapshot(t *testing.T) {
	from := newLeader(t)
	to := newLeader(t)
	value := strings.Repeat("v", mvcc.MaxRequestBytes-1)
	from.v3(put("a", value, 0))
	from.v3(put("a", value, 0))
	archive := snapshotBytes(t, restored(t, snapshotBytes(t, from.s)))
	s := NewStager("r", func(c Command) error {
		to.must(c)
		return nil
	})
	swap, err := s.Snapshot(bytes.NewReader(archive))
	require.NoError(t, err)
	require.NoError(t, s.Swap(swap))
	assert.True(t, to.s.V3().Keys.Get("a").Value == value)
}

func TestDecodeCommandValidatesV3Operation(t *testing.T) {
	duplicate := &mvcc.Txn{Then: []mvcc.Op{&mvcc.Put{Key: "a"}, &mvcc.Put{Key: "a"}}}
	_, err := DecodeCommand(unchecked(&V3Write{Op: duplicate}))
	assert.ErrorIs(t, err, ErrMalformed)
	assert.ErrorIs(t, err, mvcc.ErrDuplicateKey)
}

// A proposer relies on its own validation, so its limits must not admit what the state machine rejects.
func TestV3LimitsCannotExceedStateMachineLimits(t *testing.T) {
	limits := mvcc.Limits{RequestBytes: 2 * mvcc.MaxRequestBytes, TxnOps: 2 * mvcc.MaxTxnOps}
	large := &mvcc.Put{Key: "k", Value: strings.Repeat("v", mvcc.MaxRequestBytes)}
	assert.ErrorIs(t, limits.Validate(large), mvcc.ErrTooLarge)
	long := &mvcc.Txn{If: make([]mvcc.Compare, mvcc.MaxTxnOps+1)}
	assert.ErrorIs(t, limits.Validate(long), mvcc.ErrTooManyOps)
}

// doAs applies a client's command in an entry with the given wall-clock time.
func (l *leader) doAs(name string, unixMilli int64, c V3Command) {
	c.Header().ClientName = name
	encoded, err := AppendCommand(nil, c)
	require.NoError(l.t, err)
	l.entry(AppendBatch(nil, l.session, l.elapsed, unixMilli, [][]byte{encoded}))
}

func TestStampsSurviveCompactionsAndSnapshots(t *testing.T) {
	l := newLeader(t)
	l.doAs("ann", 10, &GrantLease{ID: 1, TTL: 60})
	l.doAs("bob", 20, put("a", "compacted", 0))
	l.doAs("cat", 30, put("a", "current", 0))
	l.doAs("dan", 40, put("b", "", 1))
	granted, _ := restored(t, snapshotBytes(t, l.s)).v3.Leases.Get(1)
	assert.Equal(t, author.Stamp{UnixMilli: 10, Author: &author.Author{Kind: author.Client, Name: "ann"}}, granted.Granted)
	l.doAs("eve", 50, &RevokeLease{ID: 1})
	l.v3(&Compact{Revision: 4})

	for _, s := range []*State{l.s, restored(t, snapshotBytes(t, l.s))} {
		var got []string
		for e := range s.v3.Keys.Versions(mvcc.All, 0, math.MaxInt64, func(mvcc.Event) bool { return true }) {
			got = append(got, fmt.Sprintf("%s by %s at %d", e.KV.Key, e.KV.Stamp.Author.Name, e.KV.Stamp.UnixMilli))
		}
		assert.Equal(t, []string{"b by eve at 50", "b by dan at 40", "a by cat at 30"}, got)
	}
}
