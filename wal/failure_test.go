package wal

import (
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	tidwall "github.com/tidwall/wal"

	"holdfast/wal/durable"
)

// faultyAppender makes tidwall/wal's writes and the syncs of the last segment fail or hang when a
// test asks for it, and counts them.
type faultyAppender struct {
	appender
	failWrite, failSync atomic.Pointer[error]
	block               chan struct{} // if not nil, a sync waits until it is closed
	syncing             chan struct{} // receives when a sync begins
	syncs               atomic.Int32
}

func (a *faultyAppender) WriteBatch(b *tidwall.Batch) error {
	if err := a.failWrite.Load(); err != nil {
		return *err
	}
	return a.appender.WriteBatch(b)
}

func (a *faultyAppender) sync(do func() error) error {
	a.syncs.Add(1)
	if err := a.failSync.Load(); err != nil {
		return *err
	}
	if a.block != nil {
		a.syncing <- struct{}{}
		<-a.block
	}
	return do()
}

// openFaulty opens a log with a faultyAppender.
func openFaulty(t *testing.T, dir string, change ...func(*Options)) (*Log, *faultyAppender) {
	l := open(t, dir, change...)
	a := &faultyAppender{appender: l.appender}
	l.appender = a
	old := durable.Do
	durable.Do = func(op, path string, do func() error) error {
		if op == "sync" && len(filepath.Base(path)) == segmentNameLen {
			return a.sync(do)
		}
		return old(op, path, do)
	}
	t.Cleanup(func() { durable.Do = old })
	return l, a
}

var errIO = errors.New("input/output error")

// raft applies an entry that other members have committed, and panics if it cannot read it.
func TestAppendedEntriesStayReadableAfterFailedSync(t *testing.T) {
	l, a := openFaulty(t, filepath.Join(t.TempDir(), "log"), func(*Options) {})
	store(t, l, entries(1, 1, 1)...)
	a.failSync.Store(&errIO)
	require.NoError(t, l.Append(entries(2, 2, 1)))
	require.ErrorIs(t, l.WaitSynced(2), ErrFailed)
	for index := uint64(1); index <= 2; index++ {
		var entry raft.Log
		require.NoError(t, l.GetLog(index, &entry))
		require.Equal(t, index, entry.Index)
	}
}

// After any failed write all calls but GetLog fail, Fatal was called once, and the next process still finds
// what was stored before.
func TestFailedWriteIsFatal(t *testing.T) {
	for name, fail := range map[string]func(*testing.T, *Log, *faultyAppender) error{
		"write": func(t *testing.T, l *Log, a *faultyAppender) error {
			a.failWrite.Store(&errIO)
			return l.StoreLogs(entries(31, 31, 1))
		},
		"sync": func(t *testing.T, l *Log, a *faultyAppender) error {
			a.failSync.Store(&errIO)
			return l.StoreLogs(entries(31, 31, 1))
		},
		"sync in the background": func(t *testing.T, l *Log, a *faultyAppender) error {
			a.failSync.Store(&errIO)
			require.NoError(t, l.Append(entries(31, 31, 1)))
			err := l.WaitSynced(31)
			require.False(t, isClosed(l.Synced(31)))
			return err
		},
		"write ahead": func(t *testing.T, l *Log, a *faultyAppender) error {
			setDiskOp(t, func(op, path string) error {
				if op == "write" && len(filepath.Base(path)) == segmentNameLen {
					return errIO
				}
				return nil
			})
			return l.StoreLogs(entries(31, 43, 1)) // more than the preallocated space
		},
		"write that fills a segment": func(t *testing.T, l *Log, a *faultyAppender) error {
			a.failWrite.Store(&errIO)
			return l.StoreLogs(entries(31, 60, 1))
		},
		"sync of the directory": func(t *testing.T, l *Log, a *faultyAppender) error {
			failOn(t, "syncdir", "log")
			return l.StoreLogs(entries(31, 60, 1))
		},
		"watermark file": func(t *testing.T, l *Log, a *faultyAppender) error {
			failOn(t, "write", watermarkFileName)
			return l.StoreLogs(entries(31, 31, 1))
		},
		"deleting a prefix": func(t *testing.T, l *Log, a *faultyAppender) error {
			failOn(t, "remove", segmentName(1))
			return l.DeleteRange(1, 29)
		},
		"deleting a suffix": func(t *testing.T, l *Log, a *faultyAppender) error {
			failOn(t, "truncate", segmentName(1))
			return l.DeleteRange(2, 30)
		},
		"reset": func(t *testing.T, l *Log, a *faultyAppender) error {
			failOn(t, "rename", logHeaderFile)
			return l.Reset(7)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "log")
			var fatal []error
			l, a := openFaulty(t, dir, func(o *Options) {
				o.Fatal = func(err error) { fatal = append(fatal, err) }
			})
			store(t, l, entries(1, 30, 1)...)
			err := fail(t, l, a)
			require.ErrorIs(t, err, ErrFailed)
			require.ErrorIs(t, err, errIO)
			requireFailed(t, l)
			require.Len(t, fatal, 1)
			require.Equal(t, err, fatal[0])
			require.ErrorIs(t, l.Close(), ErrFailed)
		})
	}
}

func failOn(t *testing.T, op, name string) {
	setDiskOp(t, func(o, path string) error {
		if o == op && filepath.Base(path) == name {
			return errIO
		}
		return nil
	})
}

func requireFailed(t *testing.T, l *Log) {
	_, err1 := l.FirstIndex()
	_, err2 := l.LastIndex()
	for _, err := range []error{
		err1, err2, l.StoreLogs(entries(31, 31, 1)), l.StoreLogs(nil), l.DeleteRange(1, 2),
		l.Reset(1), l.Append(entries(31, 31, 1)),
	} {
		require.ErrorIs(t, err, ErrFailed)
	}
}

// A write that takes an hour succeeds, and the log remains usable.
func TestStalledWriteCompletes(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, a := openFaulty(t, dir, func(o *Options) { o.Fatal = func(err error) { t.Error(err) } })
		a.block = make(chan struct{})
		a.syncing = make(chan struct{}, 2)
		time.AfterFunc(time.Hour, func() { close(a.block) })
		store(t, l, entries(1, 1, 1)...)
		store(t, l, entries(2, 2, 1)...)
	})
}

// StoreLogs needs one sync for any number of entries.
func TestStoreLogsSyncsOncePerCall(t *testing.T) {
	l, a := openFaulty(t, t.TempDir(), bigSegments)
	store(t, l, entries(1, 200, 1)...)
	require.EqualValues(t, 1, a.syncs.Load())
}

// The name of a new segment file is durable before StoreLogs returns, and before the next segment
// is created.
func TestNewSegmentsAreSynced(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	l := open(t, dir)
	counts := []int{}
	setDiskOp(t, func(op, path string) error {
		if op == "syncdir" {
			counts = append(counts, len(segmentFiles(t, dir)))
		}
		return nil
	})
	store(t, l, entries(1, 30, 1)...)
	want := []int{}
	for n := 2; n <= len(segmentFiles(t, dir)); n++ {
		want = append(want, n)
	}
	require.Greater(t, len(want), 2)
	require.Equal(t, want, counts)
}

// During a sync, durable entries can be read from the cache and from disk. The entries that are
// being synced are not visible yet, and not in the watermark file.
func TestReadsDoNotWaitForSync(t *testing.T) {
	l, a := openFaulty(t, t.TempDir(), bigSegments)
	store(t, l, entries(1, 100, 1)...)
	a.block = make(chan struct{})
	a.syncing = make(chan struct{})
	done := make(chan error)
	go func() { done <- l.StoreLogs(entries(101, 102, 1)) }()
	<-a.syncing
	requireContains(t, l, 1, 100, 1)
	l.cache.clear()
	requireContains(t, l, 1, 100, 1)
	require.NotZero(t, l.BytesSince(0))
	require.EqualValues(t, 1, l.OldestWithin(1<<30))
	require.ErrorIs(t, l.GetLog(101, new(raft.Log)), raft.ErrLogNotFound)
	w, _, _, err := readWatermark(l.dir, l.key)
	require.NoError(t, err)
	require.EqualValues(t, 100, w.index, "the watermark does not include what is being synced")
	close(a.block)
	require.NoError(t, <-done)
}
