package wal

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// The commit index survives a restart together with the entries that were stored after it was
// staged. It is never beyond the end of the log.
func TestCommitIndexSurvivesReopen(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	reopen := func() {
		require.NoError(t, l.Close())
		l = open(t, dir)
	}
	requireCommit := func(want uint64) {
		t.Helper()
		got, err := l.GetCommitIndex()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	requireCommit(0)
	store(t, l, entries(1, 40, 1)...)
	reopen()
	requireCommit(0)

	require.NoError(t, l.StageCommitIndex(30))
	require.NoError(t, l.StageCommitIndex(20))
	requireCommit(30)
	reopen()
	requireCommit(0) // nothing was stored after it was staged

	require.NoError(t, l.StageCommitIndex(30))
	store(t, l, entries(41, 41, 1)...)
	reopen()
	requireCommit(30)

	// A follower that catches up gets a commit index before it has the committed entries.
	require.NoError(t, l.StageCommitIndex(1000))
	store(t, l, entries(42, 60, 1)...)
	reopen()
	requireCommit(60)
	require.NoError(t, l.DeleteRange(50, 60))
	requireCommit(49)
}

// The commit index in a record is never higher than the known one.
func TestRecordedCommitIndexNeverExceedsActualCommitIndex(t *testing.T) {
	for _, tt := range []struct{ index, commit, want uint64 }{
		{5, 0, 0}, {5, 3, 3}, {5, 5, 5}, {5, 9, 5}, {1, 1, 1},
		{math.MaxUint32 + 5, 5, 0}, {math.MaxUint32 + 5, 6, 6}, {math.MaxUint64, math.MaxUint64, math.MaxUint64},
	} {
		h := frameHeader{index: tt.index, commitLag: commitLag(tt.index, tt.commit)}
		require.Equal(t, tt.want, h.committed(), "entry %d, commit index %d", tt.index, tt.commit)
	}
}
