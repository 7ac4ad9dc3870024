package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	tidwall "github.com/tidwall/wal"

	"holdfast/wal/durable"
)

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)

	_ raft.CommitTrackingLogStore = (*Log)(nil)
)

// Options configures a Log. All fields have defaults, but production needs Fatal.
type Options struct {
	// SegmentBytes is the size at which a segment file is full: 1 to MaxSegmentBytes, or 0 for
	// DefaultSegmentBytes. It may be different at the next Open.
	SegmentBytes int
	// SyncDeadline is how long a write, a sync or a truncation may take before it counts as failed;
	// 0 means DefaultSyncDeadline. Under wasip1 it has no effect, because a call that hangs stops
	// the whole program.
	SyncDeadline time.Duration
	// Fatal is called once, with the error of the first write that fails or hangs, before that call
	// returns. It should end the process: a hanging write may still complete, and a member without
	// a usable log would continue to answer heartbeats. The log is locked meanwhile, so Fatal must
	// not close it. If Fatal is nil, all later calls return the error.
	Fatal func(error)
	// CacheBytes is the largest size of decoded entries in memory; 0 means DefaultCacheBytes.
	CacheBytes int
	// ObserveSync is called with the duration of each sync of the last segment. It is called on the
	// goroutine that writes, so it must return at once. If a write fills a segment, the duration
	// includes the creation of the next one. It may be nil. See also [Log.OnSync].
	ObserveSync func(took time.Duration)
	// Logf logs repairs and what Reconcile does. It may be nil.
	Logf func(format string, args ...any)
}

func (o *Options) setDefaults() error {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = DefaultSegmentBytes
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	if o.SyncDeadline == 0 {
		o.SyncDeadline = DefaultSyncDeadline
	}
	if o.Logf == nil {
		o.Logf = func(string, ...any) {}
	}
	if o.SegmentBytes < 1 || o.SegmentBytes > MaxSegmentBytes || o.CacheBytes < 0 || o.SyncDeadline < 0 {
		return fmt.Errorf("open log: options out of range: segment bytes %d, cache bytes %d, sync deadline %v; segment bytes must be 1 to %d, and the other values must not be negative",
			o.SegmentBytes, o.CacheBytes, o.SyncDeadline, MaxSegmentBytes)
	}
	return nil
}

// appender contains the methods of tidwall/wal that are used. Its functions to read (a data race)
// and to truncate (not crash-safe) are not used.
type appender interface {
	LastIndex() (uint64, error)
	WriteBatch(*tidwall.Batch) error
	ClearCache() error
	Close() error
}

// openAppender opens tidwall/wal. Tests replace it to make writes fail or hang.
var openAppender = openTidwallLog

// Log is a raft.LogStore on disk. Its methods may be called concurrently. Reads do not wait for the
// sync of a write.
//
// After a write that fails or takes too long, all later calls return ErrFailed, because the
// outcome of the write is unknown.
type Log struct {
	dir  string
	opts Options
	key  frameKey
	hdr  logHeader
	// hadWatermark is the result of HadWatermark.
	hadWatermark bool

	// There are three locks, which are always taken in this order. truncateMu is held while segment
	// files are removed. writeMu is held while entries are appended or deleted at the end. mu is
	// held to read or change what is in memory, but never during a write or a sync.
	truncateMu sync.Mutex
	writeMu    sync.Mutex
	mu         sync.RWMutex

	// Guarded by writeMu. The goroutine that has locked writeMu lets another goroutine do the write
	// and waits for it (see writeOrFail and worker). During the write only that other goroutine uses
	// these fields, apart from worker. If the write hangs, failure is set before writeMu is unlocked,
	// so nobody uses the fields again.
	appender      appender
	tailFile      *tailFile
	watermarkFile *watermarkFile
	storeCall     uint64    // number of the last StoreLogs call
	durable       watermark // how far the log was synced
	tidwallBatch  *tidwall.Batch
	scratch       []byte
	worker        writeWorker // runs the writes of StoreLogs

	// Guarded by mu.
	segs        []*segment // never empty; only the last segment may have no entries
	truncations uint64     // number of truncations: positions from before the last one may be invalid
	cache       *cache

	commit   atomic.Uint64 // see StageCommitIndex
	written  counters
	onSync   func(uint64)
	failOnce sync.Once
	failure  atomic.Pointer[error] // set when a write has failed or hung: returned by all later calls
	hung     atomic.Bool
	closed   atomic.Bool
}

// Open opens the log in dir. If there is none it creates the directory and an empty log. It reads
// and verifies all segments. The remains of an interrupted write are cut off. Damage to data that
// was synced is an error, a *Fault (ErrCorrupt).
func Open(dir string, o Options) (*Log, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	if err := durable.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	l := &Log{dir: dir, opts: o, cache: newCache(o.CacheBytes), tidwallBatch: new(tidwall.Batch), worker: writeWorker{timeout: o.SyncDeadline}}
	scan, err := l.load()
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	l.hdr, l.key, l.segs, l.storeCall = scan.header, scan.key, scan.segs, scan.storeCall
	l.commit.Store(scan.commit)
	l.hadWatermark = scan.watermarkCause == "" || l.segs[0].first == l.segs[len(l.segs)-1].next()
	if err := l.openFiles(); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	return l, nil
}

// HadWatermark reports whether a valid watermark file was found when the log was opened, or the log was
// empty. Without that file there is less evidence to distinguish a damaged record from an interrupted
// write.
func (l *Log) HadWatermark() bool { return l.hadWatermark }

// load reads the log's files, and repairs them if needed.
func (l *Log) load() (*logScan, error) {
	for _, name := range []string{logHeaderFile, watermarkFileName} {
		if _, err := removeTmp(filepath.Join(l.dir, name)); err != nil {
			return nil, err
		}
	}
	if err := l.ensureHeader(); err != nil {
		return nil, err
	}
	scan, err := scanLog(l.dir)
	if err != nil {
		return nil, err
	}
	// Reading the log may take any time. The writes that follow are small. If the disk hangs, the
	// member must report an error instead of waiting for ever.
	if scan.header.resetTo != 0 {
		if err := runWithTimeout(l.opts.SyncDeadline, func() error { return finishReset(l.dir, scan.header) }); err != nil {
			return nil, fmt.Errorf("finish reset: %w", err)
		}
		scan.header.resetTo = 0
		return scan, nil
	}
	if err := runWithTimeout(l.opts.SyncDeadline, func() error { return scan.repair(l.dir, l.opts.Logf) }); err != nil {
		return nil, fmt.Errorf("sync existing files: %w", err)
	}
	return scan, nil
}

// ensureHeader writes the header of a new log. A directory with segments but without a header is
// damaged: the header is durable before the first segment is created.
func (l *Log) ensureHeader() error {
	_, err := readLogHeader(l.dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := missingHeaderFault(l.dir); err != nil {
		return err
	}
	h, err := newLogHeader()
	if err != nil {
		return err
	}
	return writeLogHeader(l.dir, h)
}

// missingHeaderFault is called for a directory without a header. It returns a *Fault if there are
// other files of a log.
func missingHeaderFault(dir string) error {
	firsts, err := listSegments(dir)
	if err != nil {
		return err
	}
	_, err = os.Stat(filepath.Join(dir, watermarkFileName))
	if len(firsts) > 0 || err == nil {
		return &Fault{File: filepath.Join(dir, logHeaderFile), Cause: "the file is missing, but other log files exist"}
	}
	return nil
}

// openFiles opens tidwall/wal, the tail file and the watermark file. They must have been repaired. If
// the last segment is full already, openFiles starts a new one. That happens after an interrupted
// start, or if SegmentBytes was larger before. tidwall/wal would start a new segment at the first
// write, and append would then expect the records in the wrong file.
func (l *Log) openFiles() error {
	tail := l.segs[len(l.segs)-1]
	if tail.size >= int64(l.opts.SegmentBytes) {
		if err := startSegment(l.dir, tail.next()); err != nil {
			return err
		}
		tail = &segment{first: tail.next()}
		l.mu.Lock()
		l.segs = append(l.segs, tail)
		l.mu.Unlock()
	}
	t, err := openAppender(l.dir, &tidwall.Options{
		NoSync:           true, // append syncs once per StoreLogs call
		SegmentSize:      l.opts.SegmentBytes,
		SegmentCacheSize: 1,
		AllowEmpty:       true,
		DirPerms:         dirMode,
		FilePerms:        fileMode,
	})
	if err != nil {
		return fmt.Errorf("open segments: %w", err)
	}
	if last, err := t.LastIndex(); err != nil || last != tail.next()-1 {
		return errors.Join(fmt.Errorf("open segments: last index %d does not match the last verified index %d: %v", last, tail.next()-1, err), t.Close())
	}
	r, err := openTailFile(l.dir, tail.first, tail.size)
	if err != nil {
		return errors.Join(err, t.Close())
	}
	h, err := openWatermarkFile(l.dir, l.key)
	if err != nil {
		return errors.Join(err, r.close(), t.Close())
	}
	l.appender, l.tailFile, l.watermarkFile = t, r, h
	l.durable = watermark{index: tail.next() - 1, segment: tail.first, offset: tail.size}
	if err := l.watermarkFile.put(l.durable, l.storeCall); err != nil {
		return errors.Join(err, l.closeFiles())
	}
	return nil
}

func (l *Log) closeFiles() error {
	return errors.Join(l.appender.Close(), l.tailFile.close(), l.watermarkFile.close())
}

// Close closes the files. It does not wait for a write that hangs.
func (l *Log) Close() error {
	l.truncateMu.Lock()
	defer l.truncateMu.Unlock()
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.closed.Swap(true) {
		return ErrClosed
	}
	l.worker.close()
	if l.hung.Load() {
		return *l.failure.Load() // the hanging write still uses the files
	}
	var err error
	if l.failure.Load() == nil {
		err = l.tailFile.trim(l.segs[len(l.segs)-1].size)
	}
	err = errors.Join(err, l.closeFiles())
	if p := l.failure.Load(); p != nil {
		return *p
	}
	if err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	return nil
}

// OnSync sets a function that is called by StoreLogs after each sync, with the index of the last
// stored entry. Call OnSync before other methods.
func (l *Log) OnSync(f func(lastIndex uint64)) { l.onSync = f }

// IsMonotonic tells raft that the log has no gaps. raft then empties the log when it installs a
// snapshot.
func (l *Log) IsMonotonic() bool { return true }

// check returns an error if a write has failed or the log is closed.
func (l *Log) check() error {
	if p := l.failure.Load(); p != nil {
		return *p
	}
	if l.closed.Load() {
		return ErrClosed
	}
	return nil
}

// writeOrFail runs a write operation, and waits for at most SyncDeadline. If it fails or hangs, the
// log cannot be used any more.
func (l *Log) writeOrFail(what string, op func() error) error {
	return l.failOnError(what, runWithTimeout(l.opts.SyncDeadline, op))
}

// failOnError makes all later calls fail if err, the result of a write operation, is not nil.
func (l *Log) failOnError(what string, err error) error {
	if errors.Is(err, ErrHangs) {
		l.hung.Store(true)
	}
	if err != nil {
		return l.fail(fmt.Errorf("%s: %w", what, err))
	}
	return nil
}

func (l *Log) fail(cause error) error {
	l.failOnce.Do(func() {
		err := fmt.Errorf("%w: %w; the write may not have been persisted; restart the process", ErrFailed, cause)
		l.failure.Store(&err)
		l.opts.Logf("%v", err)
		if l.opts.Fatal != nil {
			l.opts.Fatal(err)
		}
	})
	return *l.failure.Load()
}
