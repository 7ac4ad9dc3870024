package kernel

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each case overwrites one key once a minute, which creates the revisions 2 to 31.
func TestHistoryIsCompactedByRetentionAndLimit(t *testing.T) {
	const minute = 60 * clustertime.Second
	for name, c := range map[string]struct {
		retention  Retention
		quota      int64
		valueBytes int
		compacted  int64
		early      bool
	}{
		"default, within the reserve":  {quota: 64 * mib, valueBytes: 10, compacted: 0},
		"default, beyond the reserve":  {quota: 64 * mib, valueBytes: mib, compacted: 21},
		"default, little free space":   {quota: 2 * mib, valueBytes: mib, compacted: 30, early: true},
		"periodic":                     {retention: Retention{Time: 3 * minute}, quota: 64 * mib, valueBytes: 10, compacted: 28},
		"periodic, beyond the reserve": {retention: Retention{Time: 60 * minute}, quota: 64 * mib, valueBytes: mib, compacted: 0},
		"periodic, beyond the limit":   {retention: Retention{Time: 60 * minute}, quota: 8 * mib, valueBytes: mib, compacted: 24, early: true},
		"revisions":                    {retention: Retention{Time: minute, Revisions: 20}, quota: 64 * mib, valueBytes: 10, compacted: 11},
		"recent revisions":             {retention: Retention{Time: 5 * minute, Revisions: 1}, quota: 64 * mib, valueBytes: 10, compacted: 26},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			l.publish(MemberSettings{ID: 1, QuotaBytes: c.quota, Retention: c.retention})
			var last EntryResult
			for i := range 30 {
				l.advance(minute)
				last = l.batch(put("k", strings.Repeat(strconv.Itoa(i%10), c.valueBytes), 0))
				if i == 20 { // the retention and the times are in snapshots
					var err error
					l.s, err = LoadSnapshot(bytes.NewReader(snapshotBytes(t, l.s)))
					require.NoError(t, err)
				}
			}
			sizes := l.s.Sizes()
			assert.Equal(t, c.compacted, sizes.Compacted)
			assert.Equal(t, c.early, last.CompactedEarly)
			assert.LessOrEqual(t, sizes.V3HistoryBytes, sizes.V3HistoryBytesLimit)
		})
	}
}

func TestIdleStoreReportsWhenCompactionIsDue(t *testing.T) {
	const retention = 60 * clustertime.Second
	l := newLeader(t)
	l.publish(MemberSettings{ID: 1, Retention: Retention{Time: retention}})
	assert.False(t, l.s.CompactionDue(retention), "an empty store")
	l.v3(put("k", "1", 0), put("k", "2", 0))
	assert.False(t, l.s.CompactionDue(retention-1))
	assert.True(t, l.s.CompactionDue(retention))
	l.expire(retention)
	assert.EqualValues(t, 3, l.s.Sizes().Compacted)
	assert.False(t, l.s.CompactionDue(retention))
}

// One entry frees a limited part of a large compaction, so that it does not delay the next write.
func TestCompactedHistoryIsFreedOverSeveralEntries(t *testing.T) {
	const writes = 40
	l := newLeader(t)
	for i := range writes {
		l.v3(put("k", strings.Repeat(strconv.Itoa(i%10), 1<<20), 0))
	}
	require.NotNil(t, l.batch(&Compact{Revision: writes}).Trimmed)
	require.True(t, l.s.CompactionDue(0))
	for l.s.CompactionDue(0) {
		require.NotNil(t, l.batch(&Expire{}).Trimmed)
	}
	history := l.s.V3().Keys.History()
	assert.EqualValues(t, writes, history.Oldest())
}

// A deletion frees as much of the quota as it adds to the history.
func TestDeletionInFullStoreCompactsNothing(t *testing.T) {
	const keys, valueBytes = 20, 1 << 20
	l := newLeader(t)
	l.must(&SetQuota{Bytes: keys * (mvcc.OverheadBytes + 1 + valueBytes)})
	for key := range byte(keys) {
		l.v3(put(string('a'+key), strings.Repeat("v", valueBytes), 0))
	}
	l.v3(&V3Write{Op: &mvcc.Delete{Span: mvcc.All}}, put("other", "", 0))
	assert.Zero(t, l.s.Sizes().Compacted)
}
