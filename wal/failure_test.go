package wal

import (
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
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
	watermarks          atomic.Int32 // completed writes of the watermark file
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
		if filepath.Base(path) == watermarkFileName {
			defer a.watermarks.Add(1)
		}
		return old(op, path, do)
	}
	t.Cleanup(func() { durable.Do = old })
	return l, a
}

var errIO = errors.New("input/output error")

// After any failed write all calls fail, Fatal was called once, and the next process still finds
// what was stored before.
func TestFailedWriteEndsTheLog(t *testing.T) {
	for name, fail := range map[string]func(*testing.T, *Log, *faultyAppender) error{
		"write": func(t *testing.T, l *Log, a *faultyAppender) error {
			a.failWrite.Store(&errIO)
			return l.StoreLogs(entries(31, 31, 1))
		},
		"sync": func(t *testing.T, l *Log, a *faultyAppender) error {
			a.failSync.Store(&errIO)
			return l.StoreLogs(entries(31, 31, 1))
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
			synced := uint64(0)
			l.OnSync(func(last uint64) { synced = last })
			store(t, l, entries(1, 30, 1)...)
			err := fail(t, l, a)
			require.ErrorIs(t, err, ErrFailed)
			require.ErrorIs(t, err, errIO)
			requireFailed(t, l)
			require.Len(t, fatal, 1)
			require.Equal(t, err, fatal[0])
			require.EqualValues(t, 30, synced)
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
	for _, err := range []error{err1, err2, l.GetLog(1, new(raft.Log)), l.StoreLogs(entries(31, 31, 1)), l.StoreLogs(nil), l.DeleteRange(1, 2), l.Reset(1)} {
		require.ErrorIs(t, err, ErrFailed)
	}
}

// After a write that hangs beyond the deadline the log cannot be used, although the operation never
// returns. Close does not wait for it either. Nothing changes if the operation returns later.
func TestHangingWriteEndsTheLog(t *testing.T) {
	var fatal atomic.Int32
	l, a := openFaulty(t, t.TempDir(), func(o *Options) {
		o.SyncDeadline = time.Second // much longer than a working disk needs
		o.Fatal = func(error) { fatal.Add(1) }
	})
	store(t, l, entries(1, 3, 1)...)
	inner, watermarks := a.appender, a.watermarks.Load()
	a.block, a.syncing = make(chan struct{}), make(chan struct{}, 1)
	l.OnSync(func(uint64) { t.Error("called before the sync has returned") })
	require.ErrorIs(t, l.StoreLogs(entries(4, 4, 1)), ErrFailed)
	requireFailed(t, l)
	require.ErrorIs(t, l.Close(), ErrFailed)
	close(a.block)
	requireFailed(t, l)
	require.EqualValues(t, 1, fatal.Load())
	require.Eventually(t, func() bool { return a.watermarks.Load() > watermarks }, 5*time.Second, time.Millisecond, "the last that the call does")
	require.NoError(t, inner.Close())
}

// If the disk hangs during a start or while a vote is stored, an error is returned after the
// deadline. Otherwise nobody would notice.
func TestHangIsAnError(t *testing.T) {
	block, hanging, released := make(chan struct{}), new(atomic.Bool), new(atomic.Bool)
	var running sync.WaitGroup
	old := durable.Do
	durable.Do = func(op, path string, do func() error) error {
		if op == "sync" && hanging.Load() {
			defer running.Done()
			<-block
			if strings.HasSuffix(path, durable.TempSuffix) {
				running.Add(1) // ReplaceFile still has to remove the file, which uses durable.Do
			}
			return errIO // the operation is not executed
		}
		if op == "remove" && released.Load() {
			defer running.Done()
		}
		return do()
	}
	t.Cleanup(func() { durable.Do = old })
	t.Cleanup(func() { released.Store(true); close(block); running.Wait() })
	dir := t.TempDir()
	const deadline = time.Second // much longer than a working disk needs
	short := func(o *Options) { o.SyncDeadline = deadline }
	store(t, open(t, filepath.Join(dir, "log")), entries(1, 3, 1)...)
	s, err := loadStable(filepath.Join(dir, "stable"), deadline)
	require.NoError(t, err)

	running.Add(3) // the number of calls that will hang
	hanging.Store(true)
	_, err = tryOpen(t, filepath.Join(dir, "log"), short)
	require.ErrorIs(t, err, ErrWriteTimeout)
	require.ErrorIs(t, s.SetUint64(curTerm, 4), ErrWriteTimeout)
	require.ErrorIs(t, s.SetUint64(curTerm, 5), ErrFailed)
	_, err = s.GetUint64(curTerm)
	require.ErrorIs(t, err, ErrFailed)
	_, err = loadStable(filepath.Join(dir, "stable"), deadline)
	require.ErrorIs(t, err, ErrWriteTimeout)
}

// StoreLogs needs one sync for any number of entries, and calls OnSync after it.
func TestOneSyncPerStoreLogs(t *testing.T) {
	l, a := openFaulty(t, t.TempDir(), bigSegments)
	lastSynced := uint64(0)
	l.OnSync(func(last uint64) {
		require.EqualValues(t, 1, a.syncs.Load())
		lastSynced = last
	})
	store(t, l, entries(1, 200, 1)...)
	require.EqualValues(t, 1, a.syncs.Load())
	require.EqualValues(t, 200, lastSynced)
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
	a.block, a.syncing = make(chan struct{}), make(chan struct{})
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
