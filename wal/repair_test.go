package wal

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func bigSegments(o *Options) { o.SegmentBytes = 1 << 20 }

// unsynced returns a log directory in which the last StoreLogs (of batch) was interrupted. Its data
// is in the file, but there is no proof that it was synced. unsynced also returns the offsets of
// the records, and the end of the last one.
func unsynced(t *testing.T, before []*raft.Log, batch []*raft.Log) (dir string, at []int64) {
	dir = t.TempDir()
	l := open(t, dir, bigSegments)
	store(t, l, before...)
	oldWatermark, err := os.ReadFile(filepath.Join(dir, watermarkFileName))
	require.NoError(t, err)
	store(t, l, batch...)
	s := l.segments[0]
	for _, o := range s.offsets[len(before):] {
		at = append(at, int64(o))
	}
	at = append(at, s.size)
	require.NoError(t, l.Close())
	require.NoError(t, os.WriteFile(filepath.Join(dir, watermarkFileName), oldWatermark, 0o600))
	return dir, at
}

// A last write that was interrupted at any byte is repaired. The log contains everything that was
// synced, and of the interrupted write only complete entries. It accepts further entries.
func TestTornLastWriteIsRepaired(t *testing.T) {
	dir, at := unsynced(t, entries(1, 5, 1), entries(6, 7, 1))
	segment := segmentFiles(t, dir)[0]
	whole, err := os.ReadFile(segment)
	require.NoError(t, err)
	for size := at[0]; size <= at[2]; size++ {
		require.NoError(t, os.WriteFile(segment, whole[:size], 0o600))
		last := uint64(5)
		if size >= at[1] {
			last = 6
		}
		if size == at[2] {
			last = 7
		}
		l, err := tryOpen(t, copyDir(t, dir), bigSegments)
		require.NoError(t, err)
		requireContains(t, l, 1, last, 1)
		store(t, l, entries(last+1, last+3, 1)...)
		require.NoError(t, l.Close())
		l, err = tryOpen(t, l.dir, bigSegments)
		require.NoError(t, err)
		requireContains(t, l, 1, last+3, 1)
		require.NoError(t, l.Close())
	}
}

// Whatever an interrupted write leaves after the last valid record is cut off and logged, and never
// read as an entry.
func TestGarbageTailIsTruncated(t *testing.T) {
	other := open(t, t.TempDir(), bigSegments)
	store(t, other, entries(1, 5, 1)...)
	store(t, other, entries(6, 9, 1)...)
	foreign, err := os.ReadFile(segmentFiles(t, other.dir)[0])
	require.NoError(t, err)
	foreign = foreign[other.segments[0].offsets[5]:] // at the offset that they would have here

	for name, tail := range map[string][]byte{
		"zeros":                      make([]byte, 4096),
		"one empty record":           {0},
		"zeros followed by garbage":  append(make([]byte, 4096), 1),
		"the records of another log": foreign,
		"a length and nothing else":  {0x80, 0x01},
		"an unterminated length":     {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
		"a non-minimal length":       {0x80, 0x00},
		"the magic only":             []byte(frameMagic),
		"repeated magic numbers":     []byte(strings.Repeat(frameMagic, 1<<19)),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			l := open(t, dir, bigSegments)
			store(t, l, entries(1, 5, 1)...)
			require.NoError(t, l.Close())
			edit(t, segmentFiles(t, dir)[0], appendTo(tail))
			var logged []string
			l = open(t, dir, bigSegments, func(o *Options) {
				o.Logf = func(f string, args ...any) { logged = append(logged, f) }
			})
			requireContains(t, l, 1, 5, 1)
			if len(bytes.Trim(tail, "\x00")) > 0 { // otherwise it is treated as preallocated space
				require.Len(t, logged, 1)
			}
			store(t, l, entries(6, 6, 1)...)
			requireContains(t, l, 1, 6, 1)
		})
	}
}

// The sectors of a write that was not synced may reach the disk in any order. So a valid record
// after an invalid one does not prove that the latter had been synced.
func TestReorderedUnsyncedSectorsAreNotCorruption(t *testing.T) {
	for bad := range 4 {
		dir, at := unsynced(t, entries(1, 5, 1), entries(6, 9, 1))
		edit(t, segmentFiles(t, dir)[0], func(b []byte) []byte {
			clear(b[at[bad]:at[bad+1]])
			return b
		})
		l := open(t, dir, bigSegments)
		requireContains(t, l, 1, uint64(5+bad), 1)
	}
}

// A client may store a value that contains a record of this log. Its watermark proves nothing,
// because a record is valid only at its own position.
func TestRecordEmbeddedInValueIsNotTreatedAsLogRecord(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, bigSegments)
	store(t, l, entries(1, 5, 1)...)
	store(t, l, entries(6, 9, 1)...)
	own, err := os.ReadFile(segmentFiles(t, dir)[0])
	require.NoError(t, err)
	own = own[l.segments[0].offsets[5]:]
	require.NoError(t, l.DeleteRange(1, 9)) // empty the log and begin again
	require.NoError(t, l.Close())
	edit(t, segmentFiles(t, dir)[0], appendTo(append([]byte{0xff}, own...)))
	requireContains(t, open(t, dir, bigSegments), 1, 0, 1)
}

// Damage to any byte that was synced is an error with the right file and offset, with and without
// a watermark file.
func TestBitRotIsDetected(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	for i := uint64(1); i < 30; i += 3 {
		store(t, l, entries(i, i+2, 1)...)
	}
	files := segmentFiles(t, dir)
	segs := l.segments
	require.Greater(t, len(files), 3)
	require.NoError(t, l.Close())
	lastWrite := l.segments[len(segs)-1].offsets[len(lastOf(segs).offsets)-3]
	for i, path := range files {
		for at := 0; at < int(segs[i].size); at += 7 {
			for _, withWatermark := range []bool{true, false} {
				if !withWatermark && i == len(files)-1 && at >= int(lastWrite) {
					continue // see TestCorruptionInLastWriteIsDetectedOnlyWithWatermarkFile
				}
				d := copyDir(t, dir)
				edit(t, filepath.Join(d, filepath.Base(path)), flip(at))
				if !withWatermark {
					require.NoError(t, os.Remove(filepath.Join(d, watermarkFileName)))
				}
				_, err := tryOpen(t, d)
				s, n := segs[i], 0
				for n+1 < len(s.offsets) && int(s.offsets[n+1]) <= at {
					n++
				}
				requireFault(t, err, path, int64(s.offsets[n]))
			}
		}
	}
}

// Without a watermark file, damage in the last segment before the last write is detected by the
// watermarks of later records, as long as one of them has a valid header.
func TestRecordWatermarksDetectCorruption(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, bigSegments)
	for i := uint64(1); i < 30; i += 3 {
		store(t, l, entries(i, i+2, 1)...)
	}
	segment, offs := segmentFiles(t, dir)[0], l.segments[0].offsets
	require.NoError(t, l.Close())
	require.NoError(t, os.Remove(filepath.Join(dir, watermarkFileName)))
	for at := 0; at < int(offs[27]); at += 5 {
		d := copyDir(t, dir)
		edit(t, filepath.Join(d, filepath.Base(segment)), func(b []byte) []byte {
			clear(b[at:offs[29]])      // everything up to the last record,
			return flip(len(b) - 1)(b) // of which only the header stays valid
		})
		_, err := tryOpen(t, d, bigSegments)
		n := 0
		for n+1 < len(offs) && int(offs[n+1]) <= at {
			n++
		}
		requireFault(t, err, segment, int64(offs[n]))
	}
}

// Damage in the last write can be detected only with the watermark file. Without it, the damage looks
// like an interrupted write and is repaired like one. This is the only case that cannot be distinguished.
func TestCorruptionInLastWriteIsDetectedOnlyWithWatermarkFile(t *testing.T) {
	dir, at := unsynced(t, entries(1, 5, 1), entries(6, 9, 1))
	edit(t, segmentFiles(t, dir)[0], flip(int(at[1])+50))
	requireContains(t, open(t, copyDir(t, dir), bigSegments), 1, 6, 1)

	l := open(t, t.TempDir(), bigSegments)
	store(t, l, entries(1, 9, 1)...)
	require.NoError(t, l.Close())
	edit(t, segmentFiles(t, l.dir)[0], flip(int(l.segments[0].offsets[6])+50))
	_, err := tryOpen(t, l.dir, bigSegments)
	requireFault(t, err, segmentFiles(t, l.dir)[0], int64(l.segments[0].offsets[6]))
}

// Files that are missing, of another log, or too short are errors.
func TestOpenRejectsInconsistentLogFiles(t *testing.T) {
	base := t.TempDir()
	l := open(t, base)
	store(t, l, entries(1, 30, 1)...)
	segs := l.segments
	require.NoError(t, l.Close())
	files := segmentFiles(t, base)
	last := lastOf(files)
	for name, c := range map[string]struct {
		plant  func(dir string)
		file   string
		offset int64
	}{
		"a middle segment is missing": {
			func(d string) { os.Remove(filepath.Join(d, filepath.Base(files[1]))) },
			files[0],
			segs[0].size,
		},
		"the last segment is missing": {func(d string) { os.Remove(filepath.Join(d, filepath.Base(last))) }, last, 0},
		"all segments are missing": {func(d string) {
			for _, f := range files {
				os.Remove(filepath.Join(d, filepath.Base(f)))
			}
		}, "", 0},
		"a middle segment is truncated": {func(d string) {
			os.Truncate(filepath.Join(d, filepath.Base(files[1])), int64(segs[1].offsets[1]))
		}, files[1], int64(segs[1].offsets[1])},
		"a middle segment has trailing bytes": {func(d string) {
			edit(t, filepath.Join(d, filepath.Base(files[1])), appendTo([]byte{0}))
		}, files[1], segs[1].size},
		"the last segment is truncated": {func(d string) {
			os.Truncate(filepath.Join(d, filepath.Base(last)), int64(lastOf(segs).offsets[1]))
		}, last, int64(lastOf(segs).offsets[1])},
		"the header is missing": {func(d string) { os.Remove(filepath.Join(d, logHeaderFile)) }, logHeaderFile, 0},
		"the header is damaged": {
			func(d string) { edit(t, filepath.Join(d, logHeaderFile), flip(9)) },
			logHeaderFile,
			0,
		},
		"the header is too long": {
			func(d string) { edit(t, filepath.Join(d, logHeaderFile), appendTo([]byte{0})) },
			logHeaderFile,
			0,
		},
		"an interrupted truncation": {
			func(d string) { os.WriteFile(filepath.Join(d, segmentName(5)+".START"), nil, 0o600) },
			segmentName(5) + ".START",
			0,
		},
		"a directory with a segment's name": {
			func(d string) { os.Mkdir(filepath.Join(d, segmentName(500)), 0o700) },
			segmentName(500),
			0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := copyDir(t, base)
			c.plant(dir)
			if c.file == "" {
				c.file = dir
			}
			before := listing(t, dir)
			_, err := tryOpen(t, dir)
			requireFault(t, err, c.file, c.offset)
			require.Equal(t, before, listing(t, dir), "a failure must not modify the files")
		})
	}
}

func listing(t *testing.T, dir string) map[string]string {
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	all := map[string]string{}
	for _, f := range files {
		b, _ := os.ReadFile(filepath.Join(dir, f.Name()))
		all[f.Name()] = string(b)
	}
	return all
}

// An invalid watermark file proves nothing, and prevents nothing.
func TestDamagedWatermarkFileIsIgnored(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"flipped":  flip(10),
		"empty":    func([]byte) []byte { return nil },
		"too long": appendTo(make([]byte, 100)),
		"of another log": func([]byte) []byte {
			return encodeWatermark(12345, watermark{index: 1 << 40, segment: 1 << 40, offset: 1}, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			l := open(t, dir)
			store(t, l, entries(1, 30, 1)...)
			require.NoError(t, l.Close())
			edit(t, filepath.Join(dir, watermarkFileName), change)
			l = open(t, dir)
			requireContains(t, l, 1, 30, 1)
			w, _, cause, err := readWatermark(dir, l.key)
			require.NoError(t, err)
			require.Empty(t, cause, "the next start has a good one")
			require.EqualValues(t, 30, w.index)
		})
	}
}

// What can be read at a start may not be durable, because the last process was killed before its
// sync, or the sync failed. So everything after the watermark is written and synced again before it
// is used.
func TestOpenSyncsEntriesAfterWatermark(t *testing.T) {
	dir, _ := unsynced(t, entries(1, 5, 1), entries(6, 9, 1))
	ops := record(t)
	requireContains(t, open(t, dir, bigSegments), 1, 9, 1)
	name := filepath.Base(segmentFiles(t, dir)[0])
	requireOrder(t, *ops, "write "+name, "sync "+name, "syncdir "+filepath.Base(dir))
}

// requireOrder checks that the operations happened in this order.
func requireOrder(t testing.TB, ops []string, want ...string) {
	t.Helper()
	at := 0
	for _, op := range ops {
		if at < len(want) && op == want[at] {
			at++
		}
	}
	require.Equal(t, len(want), at, "operations %q do not have %q in order", ops, want)
}

// A process may stop when the last segment is full and the next one does not exist yet.
func TestLogReopensWithFullLastSegment(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	store(t, l, entries(1, 30, 1)...)
	require.NoError(t, l.Close())
	for _, size := range []int{1, 100, 1 << 20, 300} {
		l = open(t, dir, func(o *Options) { o.SegmentBytes = size })
		_, next := l.bounds()
		store(t, l, entries(next, next+5, 1)...)
		requireContains(t, l, 1, next+5, 1)
		require.NoError(t, l.Close())
	}
}
