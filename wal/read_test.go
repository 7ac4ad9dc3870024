package wal

import (
	"bytes"
	"io"
	"os"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestReadRangeVisitsEachEntryOnce(t *testing.T) {
	const count = 12
	l, err := Open(t.TempDir(), Options{SegmentBytes: 2 * readAheadBytes})
	require.NoError(t, err)
	defer l.Close()
	data := func(index uint64) []byte { return bytes.Repeat([]byte{byte(index)}, int(index)*readAheadBytes/10) }
	for index := uint64(1); index <= count; index++ {
		require.NoError(t, l.StoreLog(&raft.Log{Index: index, Term: 1, Data: data(index)}))
	}

	for first := uint64(1); first <= count; first++ {
		for last := first - 1; last <= count; last++ {
			next := first
			require.NoError(t, l.ReadRange(first, last, func(entries []raft.Log) error {
				for _, e := range entries {
					require.Equal(t, next, e.Index)
					require.True(t, bytes.Equal(data(next), e.Data))
					next++
				}
				return nil
			}))
			require.Equal(t, last+1, next)
		}
	}
	require.ErrorIs(t, l.ReadRange(count, count+1, func([]raft.Log) error { return nil }), raft.ErrLogNotFound)
	require.ErrorIs(t, l.ReadRange(1, count, func([]raft.Log) error { return io.ErrClosedPipe }), io.ErrClosedPipe)
}

func TestReadRangeOpensEachSegmentOnce(t *testing.T) {
	const count = 3
	dir := t.TempDir()
	l, err := Open(dir, Options{})
	require.NoError(t, err)
	defer l.Close()
	for index := uint64(1); index <= count; index++ {
		require.NoError(t, l.StoreLog(&raft.Log{Index: index, Term: 1, Data: make([]byte, readAheadBytes)}))
	}

	batches := 0
	require.NoError(t, l.ReadRange(1, count, func([]raft.Log) error {
		batches++
		return os.RemoveAll(segmentPath(dir, 1)) // only a file that is already open remains readable
	}))
	require.Equal(t, count, batches)
	require.ErrorIs(t, l.ReadRange(1, count, func([]raft.Log) error { return nil }), os.ErrNotExist)
}
