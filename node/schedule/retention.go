package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"sort"
	"time"

	"holdfast/node/health"
	"holdfast/node/internal/replica"
)

// retention returns the largest retention count of any member, because the members may share the location.
func (s *Schedule) retention() int {
	retain := cmp.Or(s.cfg.Retain, health.RetainAll)
	_, _, published := s.replica.Cluster()
	for _, member := range published {
		retain = max(retain, member.SnapshotRetain)
	}
	return retain
}

// expendable returns the snapshots that precede the newest keep scheduled ones, except those that can undo a recent restore.
// It modifies found, which must be sorted.
func expendable(found []replica.SavedSnapshot, keep int) []replica.SavedSnapshot {
	for ; len(found) > 0 && keep > 0; found = found[:len(found)-1] {
		if !found[len(found)-1].BeforeRestore {
			keep--
		}
	}
	return slices.DeleteFunc(found, func(s replica.SavedSnapshot) bool { return s.BeforeRestore && time.Since(s.Time) < undoPeriod })
}

// prune deletes the snapshots beyond the retention count. It ignores snapshots that follow newest, which may not have
// been verified yet.
func (s *Schedule) prune(ctx context.Context, newest replica.SavedSnapshot) (err error) {
	retain := s.retention()
	if retain >= health.RetainAll {
		return nil
	}
	storage, err := s.cfg.Open(ctx, "")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, storage.Close()) }()
	found, err := s.findOwn(ctx, storage)
	if err != nil {
		return err
	}
	found = slices.DeleteFunc(found, func(saved replica.SavedSnapshot) bool { return saved.Compare(newest) > 0 })
	var lastErr error
	for _, saved := range expendable(found, retain) {
		name := path.Base(saved.File)
		if err := storage.Remove(ctx, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			lastErr = fmt.Errorf("%s: %w", name, err) // continue, so that one undeletable file does not block pruning
		}
	}
	return lastErr
}

// evictForLog deletes old snapshots if that gives the log its reserve of disk space again.
func (s *Schedule) evictForLog(ctx context.Context) {
	enough := func(freed, _ int64) bool { return s.replica.Disk().Fits(s.cfg.Dir, -freed) == nil }
	if enough(0, 0) {
		return // for example, the snapshots are on another file system
	}
	select {
	case s.saving <- struct{}{}: // the newest snapshot must have been verified
		defer func() { <-s.saving }()
	case <-ctx.Done():
		return
	}
	s.evict(ctx, "the Raft log", enough)
}

// evictFor deletes old snapshots if that lets the output of write fit, and reports whether it deleted any.
func (s *Schedule) evictFor(ctx context.Context, write func(io.Writer) error) bool {
	var size byteCounter // an estimate would not account for compression
	if write(&size) != nil {
		return false // the attempt was canceled
	}
	return s.evict(ctx, "a newer snapshot", func(freed, existing int64) bool {
		growth := int64(size) - freed
		if growth <= 0 {
			existing = freed // replacing snapshots cannot fill the disk, however many others there are
		}
		return replica.HasFreeSpace(s.cfg.Dir, growth) &&
			s.replica.Disk().FitsBackup(s.cfg.Dir, growth, func() int64 { return existing }) == nil
	})
}

// A goal reports whether there would be enough disk space if freed of the existing bytes of snapshots were deleted.
type goal func(freed, existing int64) bool

// evict applies deleteOldest to a directory, unless the operator keeps all snapshots. It reports whether it deleted any.
// The caller must hold the token of s.saving.
func (s *Schedule) evict(ctx context.Context, purpose string, enough goal) (deleted bool) {
	if s.cfg.Dir == "" || s.retention() >= health.RetainAll {
		return false
	}
	storage, err := s.cfg.Open(ctx, "")
	if err == nil {
		found, findErr := s.findOwn(ctx, storage)
		err = deleteOldest(found, enough, func(file string) error {
			if err := storage.Remove(ctx, path.Base(file)); err != nil {
				return err
			}
			deleted = true
			s.evicted.Store(new(time.Now()))
			s.cfg.Log.Infof("deleted snapshot %s to leave disk space for %s", file, purpose)
			return nil
		})
		err = errors.Join(findErr, err, storage.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && ctx.Err() == nil {
		s.cfg.Log.WarnRecurring("cannot free disk space in "+s.cfg.Location, err)
	}
	return deleted
}

// deleteOldest deletes as few snapshots as reach a goal, and none if the goal is out of reach. It never deletes the newest
// snapshot, because the next one may fail. It modifies found, which must be sorted.
func deleteOldest(found []replica.SavedSnapshot, enough goal, remove func(file string) error) (lastErr error) {
	existing := totalBytes(found)
	rest := expendable(found, 1)
	if !enough(totalBytes(rest), existing) {
		return nil
	}
	// Decide before deleting, because some file systems report the freed space only later.
	count := sort.Search(len(rest), func(n int) bool { return enough(totalBytes(rest[:n]), existing) })
	for missing := totalBytes(rest[:count]); 0 < missing && missing <= totalBytes(rest); rest = rest[1:] {
		if err := remove(rest[0].File); err != nil {
			lastErr = err // continue, so that one undeletable file does not block the others
			continue
		}
		missing -= rest[0].Bytes
	}
	return lastErr
}

func totalBytes(snapshots []replica.SavedSnapshot) (bytes int64) {
	for _, saved := range snapshots {
		bytes += saved.Bytes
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
