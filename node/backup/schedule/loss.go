package schedule

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/health"
	"holdfast/node/internal/wait"
)

// This file detects files that someone else has deleted, for example an operator or a lifecycle rule. Uploads to an emptied
// location still succeed, although nothing can be recovered from it.
//
// The checks cost two small requests per maxRetryPause. They omit the list of log files, which takes hundreds.

// newestSnapshot describes the newest snapshot that the leader has saved or listed.
type newestSnapshot struct {
	index kernel.LogIndex
	// lost is set if the location no longer has it, or a later one. A snapshot is then due.
	lost bool
}

// isSnapshotLost reports whether the location has lost its newest snapshot, and no other has been saved since.
func (s *Schedule) isSnapshotLost() bool {
	newest := s.newest.Load()
	return newest != nil && newest.lost
}

// monitorSnapshots calls checkSnapshots when this member becomes the leader, and then periodically. It returns when ctx is done.
func (s *Schedule) monitorSnapshots(ctx context.Context) {
	var due time.Time
	for wait.Sleep(ctx, tickInterval) && !s.Stopped() {
		if !s.isLeader() {
			due = time.Time{}
			continue
		}
		if time.Now().Before(due) {
			continue
		}
		due = time.Now().Add(maxRetryPause)
		if err := s.checkSnapshots(ctx); err != nil && ctx.Err() == nil {
			s.cfg.Log.InfoRecurring("cannot check the snapshots in "+s.cfg.Location, err)
			s.accessInDoubt.Store(true)
		}
	}
}

// checkSnapshots lists the snapshots, and compares them with what this member has reported as saved and as recoverable.
func (s *Schedule) checkSnapshots(ctx context.Context) error {
	// Read these first, so that a snapshot that is saved during the listing is not expected in it.
	known := s.newest.Load()
	recorded := s.lastSuccess().recorded
	status, _ := s.LogStatus()

	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	// A bucket that keeps all snapshots can have thousands, so list the older ones only if the newest seems to be missing.
	if s.cfg.Dir == "" && s.retention() >= health.RetainAll && known != nil && !known.lost {
		found, err := s.listOwnSnapshots(ctx, func(ctx context.Context, storage backup.Storage) (replay.Catalog, error) {
			return replay.ListSnapshotsSince(ctx, storage, recorded)
		})
		if err != nil {
			return err
		}
		if next := compareNewest(known, found); !next.lost && !s.lacksRecorded(found, recorded) {
			s.newest.CompareAndSwap(known, &next)
			return nil
		}
	}
	found, err := s.listOwnSnapshots(ctx, replay.ListSnapshots)
	if err != nil {
		return err
	}

	lostBase := func(r replay.Range) bool {
		return !slices.ContainsFunc(found, func(base replay.Snapshot) bool { return base.Index == r.First.Index })
	}
	if slices.ContainsFunc(status.Ranges, lostBase) {
		s.uploader.refresh()
	}
	next := compareNewest(known, found)
	next.lost = next.lost || s.lacksRecorded(found, recorded)
	if s.newest.CompareAndSwap(known, &next) && next.lost && (known == nil || !known.lost) {
		s.cfg.Log.Warnf("the newest snapshot is missing from %s; saving another", s.cfg.Location)
	}
	return nil
}

// listOwnSnapshots returns the snapshots of this cluster's lineage among the results of list.
func (s *Schedule) listOwnSnapshots(
	ctx context.Context, list func(context.Context, backup.Storage) (replay.Catalog, error),
) ([]replay.Snapshot, error) {
	catalog, err := s.catalog(ctx, list)
	if own := catalog.Find(s.lineage()); own != nil {
		return own.Snapshots, err
	}
	return nil, err
}

// compareNewest returns the newest snapshot after a listing, which is sorted by index. known is nil on a new leader.
func compareNewest(known *newestSnapshot, found []replay.Snapshot) (newest newestSnapshot) {
	if len(found) > 0 {
		newest.index = found[len(found)-1].Index
	}
	if known != nil && newest.index < known.index {
		return newestSnapshot{index: known.index, lost: true}
	}
	return newest
}

// lacksRecorded reports whether a listing lacks the last scheduled snapshot, which a former leader may have saved.
func (s *Schedule) lacksRecorded(found []replay.Snapshot, recorded time.Time) bool {
	members, _, _ := s.replica.Cluster()
	// The former leader may have another directory. An uploader then fills in this one, or saves the base that it needs.
	mayBeElsewhere := s.cfg.Dir != "" && len(members) > 1 && s.cfg.LogInterval > 0
	if recorded.IsZero() || mayBeElsewhere {
		return false
	}
	recorded = recorded.Truncate(time.Millisecond) // as in the names
	return !slices.ContainsFunc(found, func(saved replay.Snapshot) bool { return !saved.Time.Before(recorded) })
}

// hasLostLog reports whether the location has lost the first log file after its newest snapshot. All later files depend on that
// one, and a deletion by prefix or by age includes it. It sends a request once per maxRetryPause.
func (u *uploader) hasLostLog(ctx context.Context) (bool, error) {
	if u.firstLog == "" || time.Since(u.firstLogSeen) < maxRetryPause {
		return false, nil
	}
	u.firstLogSeen = time.Now()
	file, err := u.storage.Open(ctx, u.firstLog)
	if err == nil {
		return false, file.Close()
	}
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// firstLogAfterBase returns the name of the file for hasLostLog, or "" if there is none yet.
func firstLogAfterBase(files *replay.Lineage) string {
	if len(files.Snapshots) == 0 {
		return ""
	}
	base := files.Snapshots[len(files.Snapshots)-1]
	if i := slices.IndexFunc(files.Logs, func(f replay.LogFile) bool { return f.Last.Index > base.Index }); i >= 0 {
		return files.Logs[i].Name()
	}
	return ""
}
