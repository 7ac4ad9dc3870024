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

	"holdfast/internal/invariant"
	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
	tidwall "github.com/tidwall/wal"
)

var (
	_ raft.LogStore               = (*Log)(nil)
	_ raft.MonotonicLogStore      = (*Log)(nil)
	_ raft.CommitTrackingLogStore = (*Log)(nil)
)

// Options configures a Log. Every field is optional, but production code should set Fatal.
type Options struct {
	// SegmentBytes is the size at which a segment file is full: 1 to MaxSegmentBytes, or 0 for DefaultSegmentBytes. It
	// can be changed for an existing log.
	SegmentBytes int
	// Fatal, if not nil, is called once, when a write first fails. It should exit the process, because a member without
	// a usable log would keep responding to heartbeats. It is called with the log locked, so it must not close the log.
	// If the process keeps running, all later calls except GetLog return the error.
	Fatal func(error)
	// CacheBytes limits the cache of decoded entries; 0 means DefaultCacheBytes.
	CacheBytes int
	// ObserveSync, if not nil, is called with the duration of each segment sync, including the creation of the next
	// segment if the write filled one. It runs on the write path and must not block.
	ObserveSync func(took time.Duration)
	// ObserveWrite, if not nil, is like ObserveSync, but is called with the duration of each write that does not fill a
	// segment, excluding its sync.
	ObserveWrite func(took time.Duration)
	// MeasureWrite, if not nil, is called for each write of entries, including its syncs. It must call write and return
	// its result.
	MeasureWrite func(write func() error) error
	// Logf, if not nil, logs repairs and the actions of Reconcile.
	Logf func(format string, args ...any)
}

// setDefaults replaces zero fields with their defaults, and returns an error if a field is out of range.
func (o *Options) setDefaults() error {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = DefaultSegmentBytes
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	if o.MeasureWrite == nil {
		o.MeasureWrite = func(write func() error) error { return write() }
	}
	if o.Logf == nil {
		o.Logf = func(string, ...any) {}
	}
	if o.SegmentBytes < 1 || o.SegmentBytes > MaxSegmentBytes || o.CacheBytes < 0 {
		return fmt.Errorf("open log: options out of range: segment bytes %d, cache bytes %d; segment bytes must be 1 to %d, and cache bytes must not be negative",
			o.SegmentBytes, o.CacheBytes, MaxSegmentBytes)
	}
	return nil
}

// appender is the subset of tidwall/wal that this package uses. Its reads have a data race, and its truncations are not
// crash-safe.
type appender interface {
	LastIndex() (uint64, error)
	WriteBatch(*tidwall.Batch) error
	ClearCache() error
	Close() error
}

// openAppender opens tidwall/wal. Tests replace it to make writes fail or hang.
var openAppender = openUnbuffered

// Log is a raft.LogStore on disk. It is safe for concurrent use, and reads never wait for a sync.
//
// After a write fails, its outcome is unknown, and all later calls return ErrFailed. Writes have no timeout: they
// return when the disk does.
type Log struct {
	dir          string
	opts         Options
	key          frameKey
	header       logHeader
	hadWatermark bool

	// Lock order: truncateMu, writeMu, mu. truncateMu is held while segment files are removed, and writeMu while
	// entries are appended or deleted at the end. mu guards the in-memory index, and is never held during a write or
	// sync.
	truncateMu sync.Mutex
	writeMu    sync.Mutex
	mu         sync.RWMutex

	// Guarded by writeMu.
	appender      appender
	tailFile      *tailFile
	watermarkFile *watermarkFile
	storeCall     uint64    // number of the last StoreLogs call
	durable       watermark // how far the log was synced
	tidwallBatch  *tidwall.Batch
	scratch       []byte

	// Guarded by mu.
	segments    []*segment // never empty; only the last segment may have no entries
	truncations uint64     // incremented by each truncation, which invalidates every diskRange
	cache       *cache

	queue    queue         // see Append
	commit   atomic.Uint64 // see StageCommitIndex
	written  counters
	failOnce sync.Once
	failed   chan struct{}         // closed after failure is set
	failure  atomic.Pointer[error] // set when a write has failed: returned by all later calls
	closed   atomic.Bool
}

// Open opens the log in dir, creating the directory and the log if necessary. It verifies every segment and truncates a
// torn write. If synced data is damaged, the error is a *CorruptionError.
func Open(dir string, o Options) (*Log, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	if err := durable.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}

	l := &Log{dir: dir, opts: o, cache: newCache(o.CacheBytes), tidwallBatch: new(tidwall.Batch), failed: make(chan struct{})}
	scan, err := l.load()
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}

	l.header = scan.header
	l.key = scan.key
	l.segments = scan.segments
	l.storeCall = scan.storeCall
	l.commit.Store(scan.commit)

	first, next := l.bounds()
	isEmpty := first == next
	foundWatermark := scan.watermarkCause == ""
	l.hadWatermark = foundWatermark || isEmpty

	if err := l.openFiles(); err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	return l, nil
}

// HadWatermark reports whether Open found a valid watermark file or an empty log. Without that file, corruption of the
// last batch cannot be distinguished from a torn write.
func (l *Log) HadWatermark() bool { return l.hadWatermark }

// load reads the log's files, and repairs them if needed.
func (l *Log) load() (*logScan, error) {
	for _, name := range []string{logHeaderFile, watermarkFileName} {
		if err := removeTmp(filepath.Join(l.dir, name)); err != nil {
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
	if scan.header.resetTo != 0 {
		// The log is new, or a crash has interrupted a reset.
		if err := finishReset(l.dir, scan.header); err != nil {
			return nil, fmt.Errorf("finish reset: %w", err)
		}
		scan.header.resetTo = 0
		return scan, nil
	}
	if err := scan.repair(l.dir, l.opts.Logf); err != nil {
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
	if err := checkMissingHeader(l.dir); err != nil {
		return err
	}
	h, err := newLogHeader()
	if err != nil {
		return err
	}
	return writeLogHeader(l.dir, h)
}

// Exists reports whether dir contains any file of a log, even a damaged one. Otherwise, Open would create an empty log.
func Exists(dir string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, logHeaderFile))
	if !errors.Is(err, fs.ErrNotExist) {
		return err == nil, err
	}
	switch err := checkMissingHeader(dir); {
	case errors.Is(err, ErrCorrupt):
		return true, nil
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	default:
		return false, err
	}
}

// checkMissingHeader returns a *CorruptionError if a directory without a header contains other log files.
func checkMissingHeader(dir string) error {
	firsts, err := listSegments(dir)
	if err != nil {
		return err
	}
	_, err = os.Stat(filepath.Join(dir, watermarkFileName))
	hasWatermarkFile := err == nil
	if len(firsts) > 0 || hasWatermarkFile {
		return &CorruptionError{
			File:  filepath.Join(dir, logHeaderFile),
			Cause: "the file is missing, but other log files exist",
		}
	}
	return nil
}

// openFiles opens tidwall/wal, the tail file and the watermark file, which must already be repaired. The last segment
// can be full after an interrupted start, or if SegmentBytes was reduced. openFiles then starts a new one; otherwise
// tidwall/wal would do so at the first write, and append would record positions in the wrong file.
func (l *Log) openFiles() error {
	tail := l.segments[len(l.segments)-1]
	if tail.size >= int64(l.opts.SegmentBytes) {
		if err := startSegment(l.dir, tail.next()); err != nil {
			return err
		}
		tail = &segment{first: tail.next()}
		l.mu.Lock()
		l.segments = append(l.segments, tail)
		l.mu.Unlock()
	}

	appender, err := openAppender(l.dir, &tidwall.Options{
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
	// tidwall/wal reads the last segment by itself, and must agree with the scan about where the log ends.
	last, err := appender.LastIndex()
	if err != nil || last != tail.next()-1 {
		mismatch := fmt.Errorf("open segments: last index %d does not match the last verified index %d: %v",
			last, tail.next()-1, err)
		return errors.Join(mismatch, appender.Close())
	}

	tailFile, err := openTailFile(l.dir, tail.first, tail.size)
	if err != nil {
		return errors.Join(err, appender.Close())
	}
	watermarkFile, err := openWatermarkFile(l.dir, l.key)
	if err != nil {
		return errors.Join(err, tailFile.close(), appender.Close())
	}

	l.appender = appender
	l.tailFile = tailFile
	l.watermarkFile = watermarkFile
	l.durable = watermark{index: tail.next() - 1, segment: tail.first, offset: tail.size}
	if err := l.watermarkFile.put(l.durable, l.storeCall); err != nil {
		return errors.Join(err, l.closeFiles())
	}
	invariant.Check(l.verify)
	return nil
}

// verify compares the index of the segments with the watermark and the cache. The caller holds writeMu, but not mu.
func (l *Log) verify() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	recent := l.segments[max(0, len(l.segments)-invariant.MaxItems):]
	next := recent[0].first
	for _, seg := range recent {
		if seg.first != next {
			return fmt.Errorf("log: a segment starts at index %d, want %d", seg.first, next)
		}
		next = seg.next()
	}
	// If the last segment is empty, the watermark may still point to the end of the previous segment.
	tail := recent[len(recent)-1]
	end := watermark{index: next - 1, segment: tail.first, offset: tail.size}
	if l.durable.index != end.index || (tail.size > 0 && l.durable != end) {
		return fmt.Errorf("log: the watermark is %+v, want %+v", l.durable, end)
	}
	return l.cache.verify(next)
}

func (l *Log) closeFiles() error {
	return errors.Join(l.appender.Close(), l.tailFile.close(), l.watermarkFile.close())
}

// Close waits until all entries are durable, and closes the files.
func (l *Log) Close() error {
	_ = l.flush() // a failed or closed log is reported below
	l.truncateMu.Lock()
	defer l.truncateMu.Unlock()
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.closed.Swap(true) {
		return ErrClosed
	}

	// Remove the preallocated space, unless a failed write has left the end of the file unknown.
	var err error
	if l.failure.Load() == nil {
		err = l.tailFile.trim(l.segments[len(l.segments)-1].size)
	}
	err = errors.Join(err, l.closeFiles())
	if failure := l.failure.Load(); failure != nil {
		return *failure
	}
	if err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	return nil
}

// IsMonotonic implements raft.MonotonicLogStore. It makes Raft clear the log when it installs a snapshot.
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

// writeOrFail runs a write operation. If it fails, all later calls fail too.
func (l *Log) writeOrFail(what string, op func() error) error {
	if err := op(); err != nil {
		return l.fail(fmt.Errorf("%s: %w", what, err))
	}
	return nil
}

// fail marks the log as unusable, logs the cause and calls Options.Fatal. Only the first call has an effect. It returns
// the error that all later operations return.
func (l *Log) fail(cause error) error {
	l.failOnce.Do(func() {
		err := fmt.Errorf("%w: %w; the write may not have been persisted; restart the process", ErrFailed, cause)
		l.failure.Store(&err)
		defer close(l.failed)
		l.opts.Logf("%v", err)
		if l.opts.Fatal != nil {
			l.opts.Fatal(err)
		}
	})
	return *l.failure.Load()
}

// StageCommitIndex stores the commit index in memory. The next StoreLogs writes it together with
// its entries. An index lower than the current one is ignored. The returned error is always nil.
func (l *Log) StageCommitIndex(index uint64) error {
	for {
		old := l.commit.Load()
		if old >= index || l.commit.CompareAndSwap(old, index) {
			return nil
		}
	}
}

// GetCommitIndex returns a lower bound for the commit index, at most the last index, or 0 if none is known. After a
// restart, it is the index that was staged before the last StoreLogs call.
func (l *Log) GetCommitIndex() (uint64, error) {
	last, err := l.LastIndex()
	if err != nil {
		return 0, err
	}
	return min(l.commit.Load(), last), nil
}

// Stats reports the size of a log and its write counters.
type Stats struct {
	// FirstIndex and LastIndex are the indices of the oldest and newest durable entries, or 0 if there are none. Segments
	// is the number of segment files, and Bytes is the total size of their records.
	FirstIndex, LastIndex uint64
	Segments              int
	Bytes                 uint64
	// EntriesWritten and BytesWritten count what StoreLogs has stored since Open. BytesWritten includes record headers.
	EntriesWritten, BytesWritten uint64
	// CacheBytes is the size of the cached entries, CacheLimitBytes its limit.
	CacheBytes, CacheLimitBytes int
}

type counters struct{ entries, bytes atomic.Uint64 }

// Stats returns the current statistics. It also works on a failed or closed log.
func (l *Log) Stats() Stats {
	stats := Stats{
		EntriesWritten:  l.written.entries.Load(),
		BytesWritten:    l.written.bytes.Load(),
		CacheLimitBytes: l.opts.CacheBytes,
	}

	l.cache.mu.Lock()
	stats.CacheBytes = l.cache.bytes
	l.cache.mu.Unlock()

	l.mu.RLock()
	defer l.mu.RUnlock()
	stats.Segments = len(l.segments)
	for _, seg := range l.segments {
		stats.Bytes += uint64(seg.size)
	}
	first := l.segments[0].first
	next := l.segments[len(l.segments)-1].next()
	if first != next {
		stats.FirstIndex = first
		stats.LastIndex = next - 1
	}
	return stats
}

// report calls observe, which may be nil, with the time since began.
func report(observe func(time.Duration), began time.Time) {
	if observe != nil {
		observe(time.Since(began))
	}
}
