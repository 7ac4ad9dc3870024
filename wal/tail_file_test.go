package wal

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// The last segment file is longer than its records, so the next batch does not change its length. A
// full segment is not, nor is the last one after Close.
func TestLastSegmentIsPreallocated(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, func(o *Options) { o.SegmentBytes = 200 << 10 })
	length := func() int64 {
		fi, err := os.Stat(lastOf(segmentFiles(t, dir)))
		require.NoError(t, err)
		return fi.Size()
	}
	store(t, l, entries(1, 10, 1)...)
	first := length()
	require.EqualValues(t, recordBytes(t, segmentFiles(t, dir)[0])+minPreallocatedBytes, first)
	next := uint64(11)
	for ; len(segmentFiles(t, dir)) == 1; next += 10 {
		store(t, l, entries(next, next+9, 1)...)
		grown := length()
		require.LessOrEqual(t, grown, int64(200<<10))
		if next < 400 {
			require.Equal(t, first, grown)
		}
	}
	full := segmentFiles(t, dir)[0]
	require.EqualValues(t, recordBytes(t, full), l.segments[0].size)
	fi, err := os.Stat(full)
	require.NoError(t, err)
	require.Equal(t, l.segments[0].size, fi.Size())

	store(t, l, entries(next, next+9, 1)...)
	require.Greater(t, length(), l.segments[1].size)
	killed := copyDir(t, dir)
	require.NoError(t, l.Close())
	require.Equal(t, l.segments[1].size, length())
	requireContains(t, open(t, dir), 1, next+9, 1)

	// The preallocated space is still there if the process was killed. That is neither damage nor
	// logged.
	scan, err := scanLog(killed)
	require.NoError(t, err)
	require.Empty(t, scan.tailCause)
	require.Positive(t, scan.zeroBytes)
	logged := 0
	l = open(t, killed, func(o *Options) { o.Logf = func(string, ...any) { logged++ } })
	require.Zero(t, logged)
	requireContains(t, l, 1, next+9, 1)
	store(t, l, entries(next+10, next+10, 1)...)
	requireContains(t, l, 1, next+10, 1)
}

// Zeros in place of synced records are damage, not preallocated space.
func TestZeroedRecordsAreCorruption(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, bigSegments)
	store(t, l, entries(1, 5, 1)...)
	store(t, l, entries(6, 9, 1)...)
	killed := copyDir(t, dir)
	last := segmentFiles(t, killed)[0]
	edit(t, last, func(b []byte) []byte {
		clear(b[l.segments[0].offsets[5]:])
		return b
	})
	_, err := tryOpen(t, killed)
	requireFault(t, err, last, int64(l.segments[0].offsets[5]))
	require.ErrorContains(t, err, "the rest of the file is zeros, but the log was already synced through entry 9")
}

func TestOnlySmallWritesCausePreallocation(t *testing.T) {
	f, err := os.Create(segmentPath(t.TempDir(), 1))
	require.NoError(t, err)
	r := &tailFile{f: f}
	for range 2 * averagedWrites {
		r.noteWrite(2 * largeWriteBytes)
	}
	r.noteWrite(1)
	require.NoError(t, r.preallocate(100, 1<<20))
	require.EqualValues(t, 100, r.end)
	for range 2 * averagedWrites {
		r.noteWrite(1)
	}
	require.NoError(t, r.preallocate(200, 1<<20))
	require.EqualValues(t, 200+minPreallocatedBytes, r.end)
	require.NoError(t, r.close())
}

// The preallocated space is as long as the records, within its limits, and ends where the segment
// is full.
func TestPreallocationIsBounded(t *testing.T) {
	for _, c := range []struct{ size, limit, end int64 }{
		{1, 4 << 20, 1 + minPreallocatedBytes},
		{200 << 10, 4 << 20, 400 << 10},
		{3 << 20, 8 << 20, 4 << 20},
		{3 << 20, 3<<20 + 7, 3<<20 + 7},
		{3 << 20, 1 << 20, 3 << 20},
	} {
		f, err := os.Create(segmentPath(t.TempDir(), 1))
		require.NoError(t, err)
		r := &tailFile{f: f}
		require.NoError(t, r.preallocate(c.size, c.limit))
		require.Equal(t, c.end, r.end)
		fi, err := f.Stat()
		require.NoError(t, err)
		if c.end > c.size {
			require.Equal(t, c.end, fi.Size())
		}
		require.NoError(t, r.trim(c.size))
		require.NoError(t, r.close())
	}
}

// When a log is read while its member is running, records may be written between two reads, with
// the proof that they were synced. That is no damage.
func TestConcurrentAppendIsNotReportedAsDamage(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, bigSegments)
	store(t, l, entries(1, 5, 1)...)
	s, err := scanSegment(dir, l.key, 1, newScanBuffers())
	require.NoError(t, err)
	require.True(t, s.zeroTail)
	store(t, l, entries(6, 9, 1)...)
	store(t, l, entries(10, 12, 1)...)
	require.NoError(t, s.checkTail(dir, l.key, newScanBuffers()))
	require.EqualValues(t, 13, s.next())
	require.Zero(t, s.proof)
	require.True(t, s.zeroTail)

	edit(t, segmentFiles(t, dir)[0], func(b []byte) []byte {
		clear(b[l.segments[0].offsets[5]:l.segments[0].offsets[6]])
		return b
	})
	s, err = scanSegment(dir, l.key, 1, newScanBuffers())
	require.NoError(t, err)
	require.NoError(t, s.checkTail(dir, l.key, newScanBuffers()))
	require.EqualValues(t, 6, s.next())
	require.EqualValues(t, l.segments[0].offsets[9]+1, s.proof, "the header of the batch after it")
}
