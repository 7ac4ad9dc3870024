package wal

import (
	"sync"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// A compaction deletes all entries of the log while another append is in progress. The entries of
// that append must stay: Raft has acknowledged them.
func TestCompactionKeepsConcurrentAppend(t *testing.T) {
	l, err := Open(t.TempDir(), Options{SegmentBytes: 4096})
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()
	for index := uint64(1); index <= 300; index++ {
		last, err := l.LastIndex()
		require.NoError(t, err)
		var wg sync.WaitGroup
		wg.Go(func() {
			require.NoError(t, l.DeleteRange(1, last))
		})
		require.NoError(t, l.StoreLogs([]*raft.Log{{Index: index, Term: 1, Data: []byte("x")}}))
		wg.Wait()
		var got raft.Log
		require.NoError(t, l.GetLog(index, &got), "entry %d was cut by a compaction up to %d", index, last)
	}
	require.NoError(t, l.DeleteRange(1, 300))
	require.NoError(t, l.DeleteRange(0, 5), "an empty log has nothing to delete")
}
