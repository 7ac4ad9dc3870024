package wal

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"holdfast/internal/invariant"
	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	goleak.VerifyTestMain(m,
		// When Raft stops, it forgets the futures of entries that are committed and not yet
		// applied, and what waits for them never ends.
		goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"),
		// fasthttp's clock for the Date header never stops.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		// fasthttp's worker pool sleeps up to ten seconds before it ends.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}

// entries returns the entries from from to to, with the given term and different data.
func entries(from, to, term uint64) []*raft.Log {
	var es []*raft.Log
	for i := from; i <= to; i++ {
		es = append(es, &raft.Log{
			Index: i, Term: term, Type: raft.LogCommand,
			Data:       fmt.Appendf(nil, "data of entry %d of term %d", i, term),
			AppendedAt: time.Unix(int64(i), 7),
		})
	}
	return es
}

// open opens a log with small segments, and closes it after the test.
func open(t testing.TB, dir string, change ...func(*Options)) *Log {
	t.Helper()
	l, err := tryOpen(t, dir, change...)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func tryOpen(t testing.TB, dir string, change ...func(*Options)) (*Log, error) {
	o := Options{SegmentBytes: 1000, Logf: t.Logf}
	for _, c := range change {
		c(&o)
	}
	return Open(dir, o)
}

func store(t testing.TB, l *Log, es ...*raft.Log) {
	t.Helper()
	require.NoError(t, l.StoreLogs(es))
}

// requireContains checks that the log contains exactly the entries from from to to, as returned by
// entries.
func requireContains(t testing.TB, l *Log, from, to, term uint64) {
	t.Helper()
	first, err := l.FirstIndex()
	require.NoError(t, err)
	last, err := l.LastIndex()
	require.NoError(t, err)
	if from > to {
		from, to = 0, 0
	}
	require.Equal(t, []uint64{from, to}, []uint64{first, last}, "first and last index")
	if to == 0 {
		return
	}
	for _, want := range entries(from, to, term) {
		requireEntry(t, l, want)
	}
}

func requireEntry(t testing.TB, l *Log, want *raft.Log) {
	t.Helper()
	var got raft.Log
	require.NoError(t, l.GetLog(want.Index, &got), "entry %d", want.Index)
	require.Equal(t, normalized(want), got)
}

// segmentFiles returns the paths of the segment files, oldest first.
func segmentFiles(t testing.TB, dir string) []string {
	t.Helper()
	firsts, err := listSegments(dir)
	require.NoError(t, err)
	var paths []string
	for _, f := range firsts {
		paths = append(paths, segmentPath(dir, f))
	}
	return paths
}

// recordBytes returns the length of a segment file without its preallocated zeros.
func recordBytes(t testing.TB, path string) int {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return len(bytes.TrimRight(b, "\x00"))
}

func lastOf[T any](s []T) T { return s[len(s)-1] }

// edit changes the content of a file.
func edit(t testing.TB, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, change(b), 0o600))
}

func flip(at int) func([]byte) []byte {
	return func(b []byte) []byte { b[at] ^= 0x40; return b }
}

func appendTo(tail []byte) func([]byte) []byte {
	return func(b []byte) []byte { return append(b, tail...) }
}

// copyDir copies a directory tree.
func copyDir(t testing.TB, from string) string {
	t.Helper()
	to := filepath.Join(fastDir(t), filepath.Base(from))
	require.NoError(t, os.CopyFS(to, os.DirFS(from)))
	return to
}

// setDiskOp sets a function that is called before each disk operation, for the duration of a test.
// Such tests do not run in parallel.
func setDiskOp(t testing.TB, f func(op, path string) error) {
	old := durable.Do
	var mu sync.Mutex
	durable.Do = func(op, path string, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if err := f(op, path); err != nil {
			return err
		}
		return do()
	}
	t.Cleanup(func() { durable.Do = old })
}

// record records the disk operations of a test as "op name".
func record(t testing.TB) *[]string {
	var ops []string
	setDiskOp(t, func(op, path string) error {
		ops = append(ops, op+" "+filepath.Base(path))
		return nil
	})
	return &ops
}

// requireFault checks the file and offset in an error.
func requireFault(t testing.TB, err error, file string, offset int64) {
	t.Helper()
	require.ErrorIs(t, err, ErrCorrupt)
	var f *CorruptionError
	require.ErrorAs(t, err, &f)
	require.Equal(t, filepath.Base(file), filepath.Base(f.File), "%v", err)
	require.Equal(t, offset, f.Offset, "%v", err)
}

// fastDir returns a directory for tests that sync thousands of times. If possible it is in memory.
func fastDir(t testing.TB) string {
	const shm = "/dev/shm"
	if fi, err := os.Stat(shm); err != nil || !fi.IsDir() {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(shm, "holdfast-wal-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}
