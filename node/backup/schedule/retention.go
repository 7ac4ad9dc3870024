package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/health"
	"holdfast/node/internal/replica"
)

// maxLogAge is how long log files are kept if snapshots are kept for longer. It bounds the time for a listing.
const maxLogAge = 7 * 24 * time.Hour

// freeShareDivisor gives the fraction of another file system that evictForOthers keeps free.
const freeShareDivisor = 5

// retention returns the largest retention count of any member, because the members may share the location.
func (s *Schedule) retention() int {
	retain := cmp.Or(s.cfg.Retain, health.RetainAll)
	_, _, published := s.replica.Cluster()
	for _, member := range published {
		retain = max(retain, member.SnapshotRetain)
	}
	return retain
}

// expendable returns the snapshots that precede the newest keep regular ones, except those that can undo a recent restore.
// found must be sorted.
func expendable(found []replay.Snapshot, keep int) []replay.Snapshot {
	for ; len(found) > 0 && keep > 0; found = found[:len(found)-1] {
		if found[len(found)-1].Kind == replay.Regular {
			keep--
		}
	}
	return slices.DeleteFunc(slices.Clone(found), func(s replay.Snapshot) bool {
		return s.Kind == replay.BeforeRestore && time.Since(s.Time) < undoPeriod
	})
}

// expired returns the expendable snapshots that are also older than keep intervals, so that snapshots that are saved on request
// do not shorten the period that can be recovered. A snapshot whose time is in the future expires with the next one.
func expired(found []replay.Snapshot, keep int, interval time.Duration, now time.Time) (old []replay.Snapshot) {
	var age time.Duration
	for _, s := range slices.Backward(expendable(found, keep)) {
		if !s.Time.After(now) {
			age = now.Sub(s.Time)
		}
		if age/time.Duration(keep) >= interval { // the product could overflow
			old = append(old, s)
		}
	}
	slices.Reverse(old)
	return old
}

// logStart returns the index of the oldest snapshot whose log files are kept, or 0 if there are no snapshots. That is the
// newest one that has reached maxLogAge. The number of later snapshots must confirm its age, so that a wrong clock deletes nothing.
func logStart(snapshots []replay.Snapshot, interval time.Duration, now time.Time) (start kernel.LogIndex) {
	var age time.Duration // as implied by the later snapshots
	for _, s := range slices.Backward(snapshots) {
		start = s.Index
		if age >= maxLogAge && now.Sub(s.Time) >= maxLogAge {
			break
		}
		if s.Kind == replay.Regular && age < maxLogAge {
			age += interval
		}
	}
	return start
}

// file is a snapshot or a log file that may be deleted.
type file struct {
	name  string
	bytes int64
	// logEnd is the last index in a log file, or 0 for a snapshot.
	logEnd kernel.LogIndex
}

func snapshotFiles(snapshots []replay.Snapshot) (files []file) {
	for _, s := range snapshots {
		files = append(files, file{name: s.Name(), bytes: s.Bytes})
	}
	return files
}

// logFiles returns the log files that end at or before an index, in the order in which to delete them. The files of the
// oldest base come first. Among them the newest comes first, so that the remaining ones stay usable.
// [replay.Reader.Verify] relies on this order to distinguish pruning from a loss.
func logFiles(l *replay.Lineage, upTo kernel.LogIndex) (files []file) {
	bases := l.Snapshots
	groupStart := 0
	for _, f := range l.Logs {
		if f.Last.Index > upTo {
			break
		}
		for ; len(bases) > 0 && bases[0].Index < f.Last.Index; bases = bases[1:] {
			slices.Reverse(files[groupStart:])
			groupStart = len(files)
		}
		files = append(files, file{name: f.Name(), bytes: f.Bytes, logEnd: f.Last.Index})
	}
	slices.Reverse(files[groupStart:])
	return files
}

func allLogFiles(l *replay.Lineage) []file { return logFiles(l, l.End().Index) }

// olderLogFiles returns the log files that precede the newest snapshot.
func olderLogFiles(l *replay.Lineage) []file {
	if len(l.Snapshots) == 0 {
		return nil
	}
	return logFiles(l, l.Snapshots[len(l.Snapshots)-1].Index)
}

// prune deletes the expired snapshots, and then the log files that no remaining snapshot needs. It ignores
// snapshots that follow newest, which may not have been verified yet.
func (s *Schedule) prune(ctx context.Context, storage backup.Storage, newest replay.Snapshot) error {
	found, err := s.listOwn(ctx, storage)
	if err != nil {
		return err
	}
	defer s.uploader.invalidate()
	var lastErr error
	found.Snapshots = slices.DeleteFunc(found.Snapshots, func(saved replay.Snapshot) bool { return saved.Compare(newest.Point) > 0 })
	removed := map[replay.Snapshot]bool{}
	for _, saved := range expired(found.Snapshots, s.retention(), s.interval(), time.Now()) {
		err := removeFile(ctx, storage, saved.Name())
		removed[saved] = err == nil
		lastErr = cmp.Or(err, lastErr) // continue, so that one undeletable file does not block pruning
	}
	found.Snapshots = slices.DeleteFunc(found.Snapshots, func(saved replay.Snapshot) bool { return removed[saved] })
	return cmp.Or(s.pruneLog(ctx, storage, found.Snapshots), lastErr)
}

// pruneLog deletes the log files that precede the logStart of the remaining snapshots. It lists only those files, and not even
// those while the location is append-only, because they accumulate there.
func (s *Schedule) pruneLog(ctx context.Context, storage backup.Storage, snapshots []replay.Snapshot) (lastErr error) {
	start := logStart(snapshots, s.interval(), time.Now())
	isAppendOnly := func(err error) bool { return errors.Is(err, fs.ErrPermission) && s.retention() >= health.RetainAll }
	if f := s.undeletable; f.name != "" && f.logEnd <= start && isAppendOnly(removeFile(ctx, storage, f.name)) {
		return nil
	}
	s.undeletable = file{}
	logs, err := replay.ListLogs(ctx, storage, s.lineage(), 0, start)
	if err != nil {
		return err
	}
	found := &replay.Lineage{Snapshots: snapshots, Logs: logs}
	old := logFiles(found, start)
	for _, f := range old {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		err := removeFile(ctx, storage, f.name)
		if isAppendOnly(err) {
			s.cfg.Log.InfoRecurring("keeping the old log files in "+s.cfg.Location+", because deletions are denied", err)
			s.undeletable = f
			return nil
		}
		lastErr = cmp.Or(err, lastErr)
	}
	found.Logs = logs[len(old):]
	s.firstLogged.Store(uint64(found.FirstLogged()))
	return lastErr
}

// removeFile removes a file, unless it is already missing.
func removeFile(ctx context.Context, storage backup.Storage, name string) error {
	if err := storage.Remove(ctx, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// evictForLog deletes old files if that gives the Raft log its reserve of disk space again.
func (s *Schedule) evictForLog(ctx context.Context) {
	enough := func(freed, _ int64) bool { return s.replica.Disk().Fits(s.cfg.Dir, -freed) == nil }
	if enough(0, 0) {
		return // for example, the snapshots are on another file system
	}
	if s.lock(ctx) == nil {
		defer s.unlock()
		s.evict(ctx, "the Raft log", s.evictable, enough)
	}
}

// evictForOthers deletes log files from before the newest snapshot, so that the backup does not keep a file system other than
// the member's full.
func (s *Schedule) evictForOthers(ctx context.Context) {
	free, size := s.replica.Disk().OtherFileSystem(s.cfg.Dir)
	if free >= size/freeShareDivisor || s.lock(ctx) != nil {
		return
	}
	defer s.unlock()
	var excess []file
	candidates := func(l *replay.Lineage) []file {
		excess = excessLogFiles(l, free, size)
		return excess
	}
	s.evict(ctx, "other programs", candidates, func(freed, _ int64) bool { return freed >= totalBytes(excess) })
}

// excessLogFiles returns the olderLogFiles to delete until a fifth of a file system is free, or as much as the backup uses.
// The second limit keeps a small backup on a disk that other files have filled.
func excessLogFiles(l *replay.Lineage, free, size int64) []file {
	used := usedBytes(l)
	files := olderLogFiles(l)
	for i, f := range files {
		if free >= min(size/freeShareDivisor, used) {
			return files[:i]
		}
		free += f.bytes
		used -= f.bytes
	}
	return files
}

// evictFor deletes old files if that lets the snapshot that write produces fit, and reports whether it deleted any.
func (s *Schedule) evictFor(ctx context.Context, kind replay.Kind, write func(io.Writer) error) bool {
	candidates := s.evictable
	switch kind {
	case replay.BeforeRestore:
		return false // the older files may be needed now
	case replay.ExtraBase:
		candidates = olderLogFiles
	}
	var size byteCounter // an estimate would not account for compression
	if write(&size) != nil {
		return false // the attempt was canceled
	}
	return s.evict(ctx, "a newer snapshot", candidates, func(freed, existing int64) bool {
		growth := int64(size) - freed
		if growth <= 0 {
			existing = freed // replacing files cannot fill the disk, however many others there are
		}
		return replica.HasFreeSpace(s.cfg.Dir, growth) &&
			s.replica.Disk().FitsBackup(s.cfg.Dir, growth, func() int64 { return existing }) == nil
	})
}

// evictForUpload deletes log files from before the newest snapshot if that lets the entries after an index fit. It reports
// whether it deleted any.
func (s *Schedule) evictForUpload(ctx context.Context, after kernel.LogIndex) bool {
	if s.lock(ctx) != nil {
		return false
	}
	defer s.unlock()
	return s.evict(ctx, "newer log files", olderLogFiles, func(freed, _ int64) bool {
		bytes, _ := s.replica.LogBytes(after)
		return replica.HasFreeSpace(s.cfg.Dir, int64(bytes)-freed) && s.fitsLog(after, freed) == nil
	})
}

// fitsLog returns an error that wraps replica.ErrNoSpace unless the entries after an index fit on the member's disk, once
// freed bytes have been deleted. Unlike snapshots, log files never use the reserve, and leave space for an extra snapshot.
func (s *Schedule) fitsLog(after kernel.LogIndex, freed int64) error {
	bytes, _ := s.replica.LogBytes(after)
	return s.replica.Disk().Fits(s.cfg.Dir, int64(bytes)+s.extraSnapshotBytes()-freed)
}

// evictable returns the files that may be deleted early, in that order. It omits the newest snapshot, because the next one
// may fail, and all snapshots if the operator keeps all.
func (s *Schedule) evictable(l *replay.Lineage) []file {
	files := allLogFiles(l)
	if s.retention() >= health.RetainAll {
		return files
	}
	for i, newest := range slices.Backward(l.Snapshots) {
		if newest.Kind != replay.BeforeRestore {
			return append(files, snapshotFiles(expendable(l.Snapshots[:i], 0))...)
		}
	}
	return files
}

// A goal reports whether there would be enough disk space if freed of the existing bytes of backups were deleted.
type goal func(freed, existing int64) bool

// evict applies deleteOldest to a directory, and reports whether it deleted any file. The caller must hold the lock, so
// that the newest snapshot has been verified.
func (s *Schedule) evict(ctx context.Context, purpose string, candidates func(*replay.Lineage) []file, enough goal) (deleted bool) {
	if s.cfg.Dir == "" || s.Stopped() {
		return false
	}
	err := s.withStorage(ctx, func(storage backup.Storage) error {
		found, err := replay.ListLineage(ctx, storage, s.lineage())
		// The check needs a leader, which may need this disk space first. Files that end within the log are no sign of a clone.
		if err == nil && uint64(found.End().Index) > s.replica.Roster().Raft().LastIndex() {
			err = s.checkListing(ctx, storage, found)
		}
		if err != nil {
			return err
		}
		return deleteOldest(candidates(found), usedBytes(found), enough, func(f file) error {
			if err := storage.Remove(ctx, f.name); err != nil {
				return err
			}
			if f.logEnd == 0 {
				s.cfg.Log.Infof("deleted snapshot %s to leave disk space for %s", s.path(f.name), purpose)
			} else if !deleted {
				s.cfg.Log.InfoRecurring("deleting log files in "+s.cfg.Location+" early", "the disk space is needed for "+purpose)
			}
			deleted = true
			s.evicted.Store(new(time.Now()))
			s.evictedLog.Store(max(s.evictedLog.Load(), uint64(f.logEnd)))
			s.uploader.invalidate()
			return nil
		})
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) && ctx.Err() == nil {
		s.cfg.Log.WarnRecurring("cannot free disk space in "+s.cfg.Location, err)
	}
	return deleted
}

// deleteOldest deletes as few of the candidates as reach a goal, in order, and none if the goal is out of reach.
func deleteOldest(candidates []file, existing int64, enough goal, remove func(file) error) (lastErr error) {
	available := totalBytes(candidates)
	if !enough(available, existing) {
		return nil
	}
	// Decide before deleting, because some file systems report the freed space only later.
	count := sort.Search(len(candidates), func(n int) bool { return enough(totalBytes(candidates[:n]), existing) })
	for missing := totalBytes(candidates[:count]); 0 < missing && missing <= available; candidates = candidates[1:] {
		available -= candidates[0].bytes
		if err := remove(candidates[0]); err != nil {
			lastErr = err // continue, so that one undeletable file does not block the others
			continue
		}
		missing -= candidates[0].bytes
	}
	return lastErr
}

func usedBytes(l *replay.Lineage) int64 {
	return totalBytes(snapshotFiles(l.Snapshots)) + totalBytes(allLogFiles(l))
}

func totalBytes(files []file) (bytes int64) {
	for _, f := range files {
		bytes += f.bytes
	}
	return bytes
}

// byteCounter is a writer that only counts.
type byteCounter int64

// Write implements io.Writer.
func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}
