package wal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// All six fields of an entry are returned unchanged, from the cache and from disk, before and after
// the log is reopened.
func TestEntryFieldsRoundTrip(t *testing.T) {
	es := []*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: []byte("conf"), AppendedAt: time.Unix(1, 2)},
		{Index: 2, Term: 1, Type: raft.LogNoop},
		{Index: 3, Term: 9, Type: raft.LogCommand, Data: []byte{}, Extensions: []byte("ext")},
		{
			Index:      4,
			Term:       1 << 63,
			Type:       raft.LogBarrier,
			Data:       []byte{0},
			Extensions: []byte{0},
			AppendedAt: time.Now().Add(1e6 * time.Hour),
		},
		{Index: 5, Term: 1 << 63, Type: 255, Data: bytes.Repeat([]byte("x"), 5000), AppendedAt: time.Unix(-5, 999999999)},
	}
	dir := t.TempDir()
	l := open(t, dir)
	store(t, l, es...)
	check := func() {
		for _, e := range es {
			requireEntry(t, l, e)
		}
		var noop raft.Log
		require.NoError(t, l.GetLog(2, &noop))
		require.True(t, noop.AppendedAt.IsZero())
	}
	check()
	l.cache.clear()
	check()
	require.NoError(t, l.Close())
	l = open(t, dir)
	check()
}

func TestEmptyLogReportsZeroIndexes(t *testing.T) {
	l := open(t, t.TempDir())
	requireContains(t, l, 1, 0, 0)
	require.NoError(t, l.DeleteRange(0, 0))
	require.NoError(t, l.Reset(500))
	requireContains(t, l, 1, 0, 0)
	require.ErrorIs(t, l.GetLog(499, new(raft.Log)), raft.ErrLogNotFound)
	require.EqualValues(t, 0, l.OldestWithin(10))
	require.True(t, l.IsMonotonic())
}

// A log can begin at any index, in a new directory or after a reset, and begins there again after
// it is reopened.
func TestLogStartsAtAnyIndex(t *testing.T) {
	for _, reset := range []bool{false, true} {
		dir := t.TempDir()
		l := open(t, dir)
		if reset {
			store(t, l, entries(1, 100, 1)...)
			require.NoError(t, l.Reset(5001))
			require.NoError(t, l.Close())
			l = open(t, dir)
			require.ErrorIs(t, l.StoreLogs(entries(5000, 5000, 1)), ErrGap)
		}
		store(t, l, entries(5001, 5050, 2)...)
		requireContains(t, l, 5001, 5050, 2)
		require.NoError(t, l.Close())
		requireContains(t, open(t, dir), 5001, 5050, 2)
	}
}

// The first entry of an empty log may have a later index than expected, because Raft does not tell
// an empty log when it installs a snapshot. It must not have an earlier one.
func TestEmptyLogAcceptsLaterIndex(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	require.NoError(t, l.Reset(100))
	require.ErrorIs(t, l.StoreLogs(entries(99, 100, 1)), ErrGap)
	store(t, l, entries(301, 340, 1)...)
	require.NoError(t, l.Close())
	requireContains(t, open(t, dir), 301, 340, 1)
}

// Rejected entries are not written.
func TestRejectedEntriesAreNotWritten(t *testing.T) {
	big := entries(4, 4, 1)
	big[0].Data = make([]byte, MaxEntryDataBytes-1)
	big[0].Extensions = make([]byte, 2)
	for name, c := range map[string]struct {
		es   []*raft.Log
		want error
	}{
		"a gap":              {entries(5, 6, 1), ErrGap},
		"an overlap":         {entries(3, 4, 1), ErrGap},
		"a gap in the batch": {append(entries(4, 5, 1), entries(7, 7, 1)...), ErrGap},
		"index zero":         {entries(0, 1, 1), ErrGap},
		"too large":          {append(big, entries(5, 5, 1)...), ErrTooLarge},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			l := open(t, dir)
			store(t, l, entries(1, 3, 1)...)
			before, err := os.ReadFile(segmentFiles(t, dir)[0])
			require.NoError(t, err)
			require.ErrorIs(t, l.StoreLogs(c.es), c.want)
			after, err := os.ReadFile(lastOf(segmentFiles(t, dir)))
			require.NoError(t, err)
			require.Equal(t, before, after)
			store(t, l, entries(4, 4, 1)...)
			requireContains(t, l, 1, 4, 1)
		})
	}
}

func TestLargestEntrySurvivesReopen(t *testing.T) {
	dir := t.TempDir()
	e := entries(1, 1, 1)
	e[0].Data = bytes.Repeat([]byte("HFR\x01"), MaxEntryDataBytes/4)
	l := open(t, dir)
	store(t, l, e...)
	require.NoError(t, l.Close())
	requireEntry(t, open(t, dir), e[0])
}

// Reading the log in order reads no byte twice, whether the entries are smaller or larger than the read-ahead.
func TestReadAheadEndsAtRecordBoundary(t *testing.T) {
	l := open(t, t.TempDir(), func(o *Options) { o.SegmentBytes = DefaultSegmentBytes })
	stored := entries(1, 6, 1)
	third := readAheadBytes / 3
	for i, size := range []int{third, third, third, 2 * readAheadBytes, 1, 1} {
		stored[i].Data = make([]byte, size)
	}
	store(t, l, stored...)
	l.cache.clear()

	var readAt []uint64
	var readBytes int64
	for _, e := range stored {
		if _, cached, onDisk, _ := l.locate(e.Index); !cached {
			readAt = append(readAt, e.Index)
			readBytes += onDisk.end - onDisk.off
		}
		requireEntry(t, l, e)
	}
	require.Equal(t, []uint64{1, 3, 4, 5}, readAt)
	require.EqualValues(t, l.Stats().Bytes, readBytes)
}

func TestReadAheadFitsInCache(t *testing.T) {
	l := open(t, t.TempDir(), func(o *Options) {
		o.SegmentBytes = DefaultSegmentBytes
		o.CacheBytes = 1
	})
	stored := entries(1, 6, 1)
	store(t, l, stored...)
	var readBytes int64
	for _, e := range stored {
		_, _, onDisk, _ := l.locate(e.Index)
		readBytes += onDisk.end - onDisk.off
		requireEntry(t, l, e)
	}
	require.LessOrEqual(t, readBytes, int64(l.Stats().Bytes))
}

func TestDeleteRangeRejectsInteriorRange(t *testing.T) {
	l := open(t, t.TempDir())
	store(t, l, entries(1, 30, 1)...)
	require.ErrorIs(t, l.DeleteRange(10, 20), ErrInvalidRange)
	requireContains(t, l, 1, 30, 1)
}

// BytesSince and OldestWithin use the sizes on disk.
func TestLogSizeQueriesUseSizesOnDisk(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	store(t, l, entries(1, 100, 1)...)
	var total uint64
	for _, p := range segmentFiles(t, dir) {
		total += uint64(recordBytes(t, p))
	}
	require.Equal(t, total, l.BytesSince(0))
	require.Zero(t, l.BytesSince(100))
	require.Zero(t, l.BytesSince(1000))
	require.EqualValues(t, 1, l.OldestWithin(total))
	require.EqualValues(t, 101, l.OldestWithin(1))
	for i := range uint64(100) {
		n := l.BytesSince(i)
		require.Equal(t, i+1, l.OldestWithin(n))
		require.Equal(t, i+2, l.OldestWithin(n-1))
	}
}

// Open makes each new directory durable, from the top down. It does the same for an existing one,
// because the process that created it may have been killed before the sync.
func TestDirectoriesAreDurable(t *testing.T) {
	root := filepath.Join(t.TempDir(), "root")
	dir := filepath.Join(root, "member", "log")
	ops := record(t)
	open(t, dir)
	requireOrder(t, *ops, "mkdir root", "syncdir "+filepath.Base(filepath.Dir(root)), "mkdir member", "syncdir root",
		"mkdir log", "syncdir member", "create header.tmp")
	*ops = nil
	openStable(t, filepath.Join(root, "member", "log"))
	requireOrder(t, *ops, "syncdir member", "create stable.0.tmp")
}

func TestOpenRejectsOversizedSegments(t *testing.T) {
	_, err := Open(t.TempDir(), Options{SegmentBytes: MaxSegmentBytes + 1})
	require.ErrorContains(t, err, "out of range")
}

func TestClosedLogRejectsOperations(t *testing.T) {
	l := open(t, t.TempDir())
	require.NoError(t, l.Close())
	for _, err := range []error{
		l.StoreLogs(nil), l.StoreLogs(entries(1, 1, 1)), l.DeleteRange(1, 1), l.Reset(1), l.GetLog(1, new(raft.Log)),
		l.Close(),
	} {
		require.ErrorIs(t, err, ErrClosed)
	}
}

// The log behaves like a list of entries, whatever is stored, deleted, reset and reopened, with
// segments and caches of any size.
func TestLogMatchesModel(t *testing.T) {
	base := fastDir(t)
	rapid.Check(t, func(rt *rapid.T) {
		dir, err := os.MkdirTemp(base, "")
		require.NoError(t, err)
		reopen := func() *Log {
			l, err := Open(dir, Options{
				SegmentBytes: rapid.IntRange(1, 3000).Draw(rt, "segment"),
				CacheBytes:   rapid.IntRange(1, 3000).Draw(rt, "cache"),
			})
			require.NoError(rt, err)
			return l
		}
		l := reopen()
		defer func() { require.NoError(rt, l.Close()) }()
		m := &listModel{next: 1}
		rt.Repeat(map[string]func(*rapid.T){
			"store": func(rt *rapid.T) {
				first := m.next
				if m.empty() && rapid.Bool().Draw(rt, "later") {
					first += rapid.Uint64Range(0, 50).Draw(rt, "by")
				}
				m.term += rapid.Uint64Range(0, 1).Draw(rt, "term")
				es := entries(first, first+rapid.Uint64Range(0, 20).Draw(rt, "n"), m.term)
				require.NoError(rt, l.StoreLogs(es))
				m.store(es)
			},
			"delete prefix": func(rt *rapid.T) {
				if m.empty() {
					rt.SkipNow()
				}
				hi := rapid.Uint64Range(m.first(), m.next-1).Draw(rt, "hi")
				require.NoError(rt, l.DeleteRange(m.first(), hi))
				m.deletePrefix(hi, l)
			},
			"delete suffix": func(rt *rapid.T) {
				if m.empty() {
					rt.SkipNow()
				}
				lo := rapid.Uint64Range(m.first(), m.next-1).Draw(rt, "lo")
				require.NoError(rt, l.DeleteRange(lo, m.next+rapid.Uint64Range(0, 1).Draw(rt, "past")-1))
				m.entries = m.entries[:lo-m.first()]
				m.next = lo
			},
			"reset": func(rt *rapid.T) {
				m.next = rapid.Uint64Range(1, 1000).Draw(rt, "to")
				m.entries = nil
				require.NoError(rt, l.Reset(m.next))
			},
			"reopen": func(rt *rapid.T) {
				require.NoError(rt, l.Close())
				l = reopen()
			},
			"": func(rt *rapid.T) { m.check(rt, l) },
		})
	})
}

// listModel is a list that must behave like a Log.
type listModel struct {
	entries []*raft.Log
	next    uint64
	term    uint64
}

func (m *listModel) empty() bool   { return len(m.entries) == 0 }
func (m *listModel) first() uint64 { return m.entries[0].Index }

func (m *listModel) store(es []*raft.Log) {
	m.entries = append(m.entries, es...)
	m.next = lastOf(es).Index + 1
}

// deletePrefix deletes as much as the log has deleted. That may be less than up to hi, unless
// everything was deleted.
func (m *listModel) deletePrefix(hi uint64, l *Log) {
	if hi == m.next-1 {
		m.next = m.first()
		m.entries = nil
		return
	}
	first, _ := l.FirstIndex()
	if first >= m.first() && first <= hi+1 {
		m.entries = m.entries[first-m.first():]
	}
}

func (m *listModel) check(t *rapid.T, l *Log) {
	first, err := l.FirstIndex()
	require.NoError(t, err)
	last, err := l.LastIndex()
	require.NoError(t, err)
	if m.empty() {
		require.Equal(t, []uint64{0, 0}, []uint64{first, last})
		require.Zero(t, l.BytesSince(0))
		require.True(t, errors.Is(l.GetLog(m.next, new(raft.Log)), raft.ErrLogNotFound))
		return
	}
	require.Equal(t, []uint64{m.first(), m.next - 1}, []uint64{first, last})
	for _, i := range []uint64{m.first() - 1, m.next} {
		require.ErrorIs(t, l.GetLog(i, new(raft.Log)), raft.ErrLogNotFound)
	}
	for _, e := range m.entries {
		var got raft.Log
		require.NoError(t, l.GetLog(e.Index, &got))
		require.Equal(t, normalized(e), got)
	}
}
