package wal

import (
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestScanSharesBuffersBetweenSegments(t *testing.T) {
	const segments, entryBytes = 16, 4 * fileBufferBytes
	dir := t.TempDir()
	l, err := Open(dir, Options{SegmentBytes: entryBytes})
	require.NoError(t, err)
	for index := uint64(1); index <= segments; index++ {
		require.NoError(t, l.StoreLog(&raft.Log{Index: index, Term: 1, Data: make([]byte, entryBytes+index)}))
	}
	require.NoError(t, l.Close())

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	scan, err := scanLog(dir)
	runtime.ReadMemStats(&after)
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(scan.segments), segments)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(4*entryBytes))
}
