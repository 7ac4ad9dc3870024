package replica

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/health"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"

	"github.com/dustin/go-humanize"
)

// ErrNoSpace means that a file was not written, because it would use the disk space that is reserved for the log.
var ErrNoSpace = errors.New("not enough disk space on this member")

const (
	// logFactor is the peak size of the log as a multiple of the snapshot threshold. The log grows by up to a half while
	// the member waits for its turn, and further while it writes the snapshot.
	logFactor = 2
	// writerCheckBytes is how much a [BackupSpace.Writer] writes between two checks.
	writerCheckBytes = 256 << 10
	// rejectionWarningTime is how long a rejected file is reported.
	rejectionWarningTime = time.Minute
)

// DiskReserve keeps disk space free for the log and the Raft snapshots, because a member exits if its log cannot grow.
// Every other file of the member must be written with [DiskReserve.Check] or a [BackupSpace]. The reserve follows
// the current size of the state. Nothing is reserved on a platform that does not report free space.
//
// Its methods are safe for concurrent use.
type DiskReserve struct {
	cfg    *Config
	stores *stores
	timing *timing.Monitor

	// The warnings are cached, because a health check must respond even if the disk does not.
	short      atomic.Bool
	rejected   atomic.Pointer[rejectedFile]
	foundShort chan struct{}

	saving atomic.Pointer[savingSnapshot] // nil unless raft is writing a snapshot
	// borrowed is the space on the log's file system that open BackupSpaces have used.
	borrowed atomic.Int64
}

// rejectedFile is the most recent failure of [DiskReserve.Check].
type rejectedFile struct {
	dir string
	at  time.Time
}

// savingSnapshot is a Raft snapshot in progress. done is closed once it has failed, or the log has been compacted.
type savingSnapshot struct {
	remaining atomic.Int64 // an estimate of the bytes that have not been written yet
	inMemory  stateCopy
	done      chan struct{}
}

// Write counts the bytes that have been written.
func (s *savingSnapshot) Write(p []byte) (int, error) {
	s.remaining.Add(-int64(len(p)))
	return len(p), nil
}

// fileSystem is the identity of a file system, its size, and the bytes that this user can still write to it.
type fileSystem struct {
	device     uint64
	size, free int64
}

// sharesSpace reports whether a write to one file system uses the space of the other. The volumes of a ZFS pool, or a
// container's overlay and a mount from the same disk, have different devices but report the same free space.
func (f fileSystem) sharesSpace(other fileSystem) bool {
	return f.device == other.device || (f.free == other.free && f.free > 0)
}

// HasFreeSpace reports whether dir is known to have the given number of bytes free, regardless of any reserve.
func HasFreeSpace(dir string, bytes int64) bool {
	fs, known := readFileSystem(dir)
	return known && fs.free >= bytes
}

// diskUsage is the space that the log and the Raft snapshots use, in bytes.
type diskUsage struct {
	log       uint64
	snapshots []uint64
}

// DiskBytes returns the peak disk space of the log and the Raft snapshots, for a state whose snapshot has the given size.
func (o *Options) DiskBytes(stateBytes uint64) uint64 { return o.reserveBytes(stateBytes, diskUsage{}) }

// reserveBytes returns how much the log and the Raft snapshots may need in addition to what they use.
func (o *Options) reserveBytes(stateBytes uint64, used diskUsage) uint64 {
	// Even a small state can grow by the snapshot threshold before the next snapshot.
	snapshot := max(stateBytes, cmp.Or(o.SnapshotBytes, DefaultSnapshotBytes))
	segment := uint64(o.segmentBytes())

	log := logFactor*snapshot + cmp.Or(o.TrailingBytes, DefaultTrailingBytes)
	log -= min(log, used.log)
	snapshots := (keptSnapshots + 1) * snapshot
	for _, size := range used.snapshots {
		snapshots -= min(snapshots, snapshot, size) // a larger snapshot is deleted only after the next one is written
	}
	return log + snapshots + segment
}

// stateBytes returns the size of a snapshot for which space is reserved.
func (d *DiskReserve) stateBytes() uint64 {
	s := d.stores.state
	s.mu.Lock()
	defer s.mu.Unlock()
	size := uint64(s.kernel.EstimateSnapshotSize())
	if s.kernel.Restoring().ID != "" {
		return size / 2 // the old and the new data coexist only briefly, which must not displace any backup
	}
	return size
}

// Fits returns an error that wraps [ErrNoSpace] if writing this many bytes in dir would reduce the free space of the
// log's file system below the reserve. It returns nil for a directory on any other file system. The space of unfinished
// backups counts as free, so that nothing is deleted for the sake of a file that may be discarded.
func (d *DiskReserve) Fits(dir string, bytes int64) error {
	return d.leaves(dir, bytes-d.borrowed.Load(), d.stateBytes(), math.MaxUint64)
}

// FitsBackup is like [DiskReserve.Fits] for a backup, which may use a part of the reserve, because a nearly full disk is
// when a backup is needed. It must leave space for one Raft snapshot, and as much again as the backups use, so that
// they cannot fill the disk over time. existing returns their size without the new bytes. It is called only if space is
// short.
func (d *DiskReserve) FitsBackup(dir string, bytes int64, existing func() int64) error {
	bytes += writerCheckBytes
	stateBytes := d.stateBytes()
	if d.leaves(dir, bytes, stateBytes, math.MaxUint64) == nil {
		return nil
	}
	return d.leaves(dir, bytes, stateBytes, stateBytes+checkBytes+uint64(max(existing()+bytes, 0)))
}

// FitsPermanent is like [DiskReserve.FitsBackup], but with the reserve of a full store. It is for backups that will not
// be deleted when the store grows.
func (d *DiskReserve) FitsPermanent(dir string, bytes, existing int64) error {
	s := d.stores.state
	s.mu.Lock()
	quota := uint64(s.kernel.Usage().Quota)
	s.mu.Unlock()
	fullBytes := quota + quota/4 // with the histories
	return d.leaves(dir, bytes, fullBytes, d.stateBytes()+uint64(existing+bytes))
}

// sharedFileSystem returns the log's file system, and whether files in dir are known to use its space.
func (d *DiskReserve) sharedFileSystem(dir string) (_ fileSystem, shared bool) {
	log, known := readFileSystem(d.cfg.Dir)
	if !known {
		return log, false
	}
	target, known := readFileSystem(dir)
	return log, known && target.sharesSpace(log)
}

// OtherFileSystem returns the free and the total bytes of the file system that contains dir. Both are 0 if they are unknown, or
// if that is the log's file system.
func (d *DiskReserve) OtherFileSystem(dir string) (free, size int64) {
	if _, shared := d.sharedFileSystem(dir); shared {
		return 0, 0
	}
	fs, _ := readFileSystem(dir)
	return fs.free, fs.size
}

// leaves checks that writing this many bytes in dir leaves the reserve for a state free, or maxReserve if that is less.
func (d *DiskReserve) leaves(dir string, bytes int64, stateBytes, maxReserve uint64) error {
	before, shared := d.sharedFileSystem(dir)
	if !shared {
		return nil
	}
	if before.free-bytes >= int64(d.cfg.DiskBytes(stateBytes)) {
		return nil // the common case needs no directory listing
	}

	used := diskUsage{log: d.stores.log.BytesSince(0), snapshots: d.stores.snapshots.DiskBytes()}
	reserve := min(d.cfg.reserveBytes(stateBytes, used), maxReserve)
	// If an old snapshot was deleted in the meantime, its space was counted neither as free nor as used.
	after, _ := readFileSystem(d.cfg.Dir)
	free := max(before.free, after.free, 0)
	if free-bytes >= int64(reserve) {
		return nil
	}
	if reserve == maxReserve { // the figures would describe a file that is only partly written
		return fmt.Errorf("%w: a backup or upload in %s must leave as much free as the store and the backups use, including itself; "+
			"delete old backups or other files on that file system, or enlarge it", ErrNoSpace, dir)
	}
	return fmt.Errorf("%w: %s has %s free, and %s is reserved for the Raft log and its snapshots; delete other files on that file system, or enlarge it",
		ErrNoSpace, dir, humanize.IBytes(uint64(free)), humanize.IBytes(reserve))
}

// Check is like [DiskReserve.Fits], but for a write that is about to happen. A failure is reported as a warning.
func (d *DiskReserve) Check(dir string, bytes int64) error {
	err := d.Fits(dir, bytes)
	if err != nil {
		d.rejected.Store(&rejectedFile{dir: dir, at: time.Now()})
	}
	return err
}

// BackupSpace applies [DiskReserve.FitsBackup] to the files of one backup while they are written. After an error, the
// caller must remove the files. It is not safe for concurrent use.
type BackupSpace struct {
	reserve *DiskReserve
	dir     string
	shared  bool
	earlier func() int64
	written int64
}

// BeginBackup returns the space for a backup in dir. The caller must release it once the files are complete or removed.
// earlier returns the size of the earlier backups, and is called at most once. It is nil for a temporary file.
func (d *DiskReserve) BeginBackup(dir string, earlier func() int64) *BackupSpace {
	if earlier == nil {
		earlier = func() int64 { return 0 }
	}
	_, shared := d.sharedFileSystem(dir)
	return &BackupSpace{reserve: d, dir: dir, shared: shared, earlier: sync.OnceValue(earlier)}
}

// Fits returns an error that wraps [ErrNoSpace] if the backup may not grow by this many bytes.
func (b *BackupSpace) Fits(bytes int64) error {
	return b.reserve.FitsBackup(b.dir, bytes, func() int64 { return b.earlier() + b.written })
}

func (b *BackupSpace) add(bytes int64) {
	b.written += bytes
	if b.shared {
		b.reserve.borrowed.Add(bytes)
	}
}

// Release ends the backup. It may be called more than once.
func (b *BackupSpace) Release() { b.add(-b.written) }

// Writer wraps the writer of one of the backup's files, so that it fails with the error of [BackupSpace.Fits].
func (b *BackupSpace) Writer(file io.Writer) io.Writer { return &checkedWriter{space: b, file: file} }

type checkedWriter struct {
	space   *BackupSpace
	file    io.Writer
	allowed int // the bytes that the last check still covers
}

// Write implements io.Writer.
func (w *checkedWriter) Write(p []byte) (int, error) {
	if len(p) > w.allowed {
		if err := w.space.Fits(int64(len(p))); err != nil {
			return 0, err
		}
		w.allowed = len(p) + writerCheckBytes
	}
	w.allowed -= len(p)
	w.space.add(int64(len(p)))
	return w.file.Write(p)
}

// Short returns a channel that is signaled repeatedly while the free space is below the reserve. It supports one receiver.
func (d *DiskReserve) Short() <-chan struct{} { return d.foundShort }

// poll compares the free space with the reserve.
func (d *DiskReserve) poll() {
	err := d.Fits(d.cfg.Dir, 0)
	d.short.Store(err != nil)
	if err == nil {
		d.cfg.Log.Resolve(health.DiskNearlyFull)
		return
	}
	d.cfg.Log.WarnRecurring(health.DiskNearlyFull, err)
	wait.Signal(d.foundShort)
}

// Warnings returns the problems that need an operator's attention. It never blocks.
func (d *DiskReserve) Warnings() (list []string) {
	if d.short.Load() {
		list = append(list, fmt.Sprintf(
			"%s: %s has less free space than the Raft log and its snapshots may need; delete other files on that file system, or enlarge it",
			health.DiskNearlyFull, d.cfg.Dir))
	}
	if file := d.rejected.Load(); file != nil && time.Since(file.at) < rejectionWarningTime {
		list = append(list, fmt.Sprintf(
			"a file in %.200s was not written, because the remaining disk space is reserved for the Raft log; free some space, or use another file system",
			file.dir))
	}
	return list
}

// beginSnapshot is called when raft starts to write a snapshot of about the given size. The result must receive a
// copy of what is written.
func (d *DiskReserve) beginSnapshot(bytes int64, inMemory stateCopy) io.Writer {
	saving := &savingSnapshot{inMemory: inMemory, done: make(chan struct{})}
	saving.remaining.Store(bytes)
	d.saving.Store(saving)
	return saving
}

// endSnapshot is called when raft has finished with a snapshot, even if it has not started to write it.
func (d *DiskReserve) endSnapshot() {
	if saving := d.saving.Swap(nil); saving != nil {
		close(saving.done)
	}
}

// awaitSnapshot delays an append to the log while the disk may not hold both the new entries and the snapshot in
// progress. Otherwise fast writes would use the space of the snapshot that lets the log shrink. It also waits while the
// memory may not hold both the snapshot's state and the values that have replaced it. raft's main goroutine may wait here,
// because a snapshot that is being written no longer depends on it.
func (d *DiskReserve) awaitSnapshot(appendBytes int) {
	saving := d.saving.Load()
	if saving == nil {
		return
	}
	fs, known := readFileSystem(d.cfg.Dir)
	fitsOnDisk := !known || fs.free >= max(saving.remaining.Load(), 0)+int64(appendBytes)+checkBytes
	if fitsOnDisk && saving.inMemory.fits() {
		return
	}
	_ = d.timing.MeasureWrite(func() error { // the timeouts adapt as they do to a slow disk
		<-saving.done
		return nil
	})
}
