package wal

import (
	"bytes"
	"runtime"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLastSegmentIsNotCopiedInMemory(t *testing.T) {
	const count, dataBytes = 400, 100 << 10
	for _, perCall := range []int{1, 100} {
		dir := t.TempDir()
		defaultSegments := func(o *Options) { o.SegmentBytes = DefaultSegmentBytes }
		l := open(t, dir, defaultSegments)
		all := entries(1, 2*count, 1)
		data := bytes.Repeat([]byte("x"), dataBytes)
		for _, e := range all {
			e.Data = data
		}
		allocated := func(list []*raft.Log) uint64 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for batch := range slices.Chunk(list, perCall) {
				store(t, l, batch...)
			}
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		allocated(all[:count]) // the buffers grow to their final size
		assert.Less(t, allocated(all[count:]), uint64(count*dataBytes/4), "%d entries per call", perCall)

		require.NoError(t, l.Close())
		l = open(t, dir, defaultSegments)
		require.Equal(t, 5, l.Stats().Segments)
		for _, e := range all {
			requireEntry(t, l, e)
		}
	}
}

// tidwall/wal must end each segment at the same record as the log's index, although it cannot see the segment's size.
func TestSegmentsEndAtTheirSizeWithoutCopy(t *testing.T) {
	const last = 60
	segmentsAfter := func(batch uint64, reopens bool) []uint64 {
		dir := t.TempDir()
		l := open(t, dir)
		for first := uint64(1); first <= last; first += batch {
			store(t, l, entries(first, first+batch-1, 1)...)
			if reopens {
				require.NoError(t, l.Close())
				l = open(t, dir)
			}
		}
		requireContains(t, l, 1, last, 1)
		firsts, err := listSegments(dir)
		require.NoError(t, err)
		require.Len(t, firsts, l.Stats().Segments)
		return firsts
	}

	want := segmentsAfter(last, false)
	require.Greater(t, len(want), 3)
	for _, batch := range []uint64{1, 3, 20} {
		assert.Equal(t, want, segmentsAfter(batch, false), "batches of %d", batch)
		assert.Equal(t, want, segmentsAfter(batch, true), "batches of %d, with restarts", batch)
	}
}
