package schedule

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/archive"
	"holdfast/node/backup/replay"
)

// ErrLocationAhead means that the cluster has permanently stopped using its location; see [Schedule.Stopped].
var ErrLocationAhead = errors.New("the location has writes that this cluster never had, so a cluster was cloned or " +
	"its disks were rolled back; restart every member of this cluster with a new --snapshot-location, and keep the old files")

// CheckNoBackup lists the location, and returns an error with advice for the operator if that fails or finds a backup of any cluster.
// It needs no member and no keys. A missing directory is empty, and a hung one can block it even after ctx is done.
func (c *Config) CheckNoBackup(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	var catalog replay.Catalog
	storage, err := c.Open(ctx, "" /* writer */)
	if err == nil {
		catalog, err = replay.ListSnapshots(ctx, storage)
		hasSnapshots := slices.ContainsFunc(catalog, func(l *replay.Lineage) bool { return len(l.Snapshots) > 0 })
		if len(catalog) > 0 && !hasSnapshots { // the directories for log files may be empty
			catalog, err = replay.List(ctx, storage)
		}
		err = errors.Join(err, storage.Close())
	}
	switch {
	case c.Dir != "" && errors.Is(err, fs.ErrNotExist):
	case c.Dir != "" && err != nil:
		return fmt.Errorf("cannot check whether %s holds a backup: %w; the user that runs this server must be able to read it", c.Location, err)
	case err != nil:
		return fmt.Errorf("cannot check whether %s holds a backup: %w; the bucket must exist, and its credentials must be in this server's environment",
			c.Location, err)
	case len(catalog) > 0:
		return fmt.Errorf("%s holds the backup of an earlier cluster; start that cluster's members if they still have their data, or else restore the backup "+
			"(see docs/guides/disaster.md or helm.md); for a new, empty cluster, use another --snapshot-location", c.Location)
	}
	return nil
}

// Stopped reports whether any member has found this member's location to be ahead of the cluster. The schedule then neither
// writes nor deletes files there, even after the cluster has reached a higher log index.
func (s *Schedule) Stopped() bool { return s.foundAhead.Load() || s.isStopRecorded() }

func (s *Schedule) isStopRecorded() bool {
	return s.replica.Applied().Label(0, s.stopLabel()) == s.lineage()
}

// stopLabel returns the name of the label for this location. It has a hash, because a path can exceed kernel.MaxNameBytes.
func (s *Schedule) stopLabel() string {
	return fmt.Sprintf("%s%.16x", kernel.LabelPrefixBackupStopped, sha256.Sum256([]byte(s.path(""))))
}

// recordStop replicates this member's finding that the location is ahead, if there is one. Run retries after a failure.
func (s *Schedule) recordStop(ctx context.Context) {
	if !s.foundAhead.Load() || s.isStopRecorded() {
		return
	}
	if err := setLabel(ctx, s.replica, s.stopLabel(), s.lineage()); err != nil {
		s.cfg.Log.WarnRecurring("cannot notify the other members that the backup has stopped", err)
	}
}

func (s *Schedule) stopWarning() string {
	return fmt.Sprintf("the backup to %s has stopped: %v", s.cfg.Location, ErrLocationAhead)
}

// listRecent lists the files of this cluster's lineage. In a bucket, it omits the old log files; see survey.go. In a directory,
// those are free to list, and count toward the disk space.
func (s *Schedule) listRecent(ctx context.Context, storage backup.Storage) (*replay.Lineage, error) {
	if s.cfg.Dir != "" {
		return replay.ListLineage(ctx, storage, s.lineage())
	}
	return replay.ListRecent(ctx, storage, s.lineage(), s.replica.Status().Applied)
}

// listOwn is like listRecent, but also applies checkWritable.
func (s *Schedule) listOwn(ctx context.Context, storage backup.Storage) (*replay.Lineage, error) {
	files, err := s.listRecent(ctx, storage)
	if err != nil {
		return nil, err
	}
	return files, s.checkWritable(ctx, storage, files)
}

// checkLocation opens the location, and is otherwise like listOwn. Once an earlier check has succeeded, a failed listing counts
// as empty, so that it does not prevent a snapshot.
func (s *Schedule) checkLocation(ctx context.Context) (_ *replay.Lineage, err error) {
	if s.Stopped() {
		return nil, ErrLocationAhead
	}
	// A clone has the same writer ID as its original, and would remove the original's incomplete file.
	storage, err := s.open(ctx, "" /* writer */)
	if s.cfg.Dir != "" && errors.Is(err, fs.ErrNotExist) { // the first snapshot creates the directory
		s.checked.Store(true)
		return &replay.Lineage{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, storage.Close()) }()
	files, err := s.listRecent(ctx, storage)
	switch {
	case err == nil:
		return files, s.checkWritable(ctx, storage, files)
	case s.checked.Load():
		s.cfg.Log.WarnRecurring("cannot list the snapshots in "+s.cfg.Location, err)
		return &replay.Lineage{}, nil
	default:
		return nil, fmt.Errorf("list the location: %w", err)
	}
}

// checkOnce calls checkLocation, unless a check by this process has succeeded.
func (s *Schedule) checkOnce(ctx context.Context) error {
	if s.checked.Load() {
		return nil
	}
	_, err := s.checkLocation(ctx)
	return err
}

// checkWritable applies checkListing, and then checks that this member's keys match the files. Otherwise a recovery would need
// a key that only this member has, or an encrypted location would receive plaintext.
func (s *Schedule) checkWritable(ctx context.Context, storage backup.Storage, files *replay.Lineage) error {
	if err := s.checkListing(ctx, storage, files); err != nil {
		return err
	}
	err := s.checkKeys(ctx, storage, files)
	if errors.Is(err, ErrKeys) {
		s.checked.Store(false)
	}
	if err == nil {
		s.checked.Store(true)
	}
	return err
}

// checkListing returns nil if the location that was just listed belongs to this cluster. If a
// file is ahead of the cluster or contradicts its log, it stops the backup and returns ErrLocationAhead. A damaged file proves
// nothing, and is removed from the listing if it is ahead. Any other error is temporary.
func (s *Schedule) checkListing(ctx context.Context, storage backup.Storage, files *replay.Lineage) error {
	// Members upload only committed entries, so a linearizable read after the listing includes all that they have uploaded.
	// It also shows a new leader whether its predecessor has stopped. A former leader must be able to upload without a quorum.
	applied := s.replica.Status().Applied
	if files.End().Index > applied || s.isLeader() {
		view, err := s.replica.Linearizable(ctx)
		if err != nil {
			return err
		}
		applied = view.AppliedIndex
	}
	if s.Stopped() {
		return ErrLocationAhead
	}

	for files.End().Index > applied {
		name, err := s.popAndVerify(ctx, storage, files)
		if errors.Is(err, replay.ErrDamaged) || errors.Is(err, archive.ErrDamaged) {
			s.cfg.Log.WarnRecurring("ignoring a damaged file in "+s.cfg.Location, err)
			continue
		}
		// A clone may never be able to read its original's files, so only other errors are retried.
		if err != nil && !replay.IsAccessError(err) && !errors.Is(err, kernel.ErrNewerVersion) {
			return fmt.Errorf("cannot read a file that is ahead of this cluster: %w", err)
		}
		return s.stop(ctx, fmt.Sprintf("this cluster is at log index %d, and found %s", applied, name))
	}
	return s.compareNewestLog(ctx, storage, files.Logs)
}

// compareNewestLog stops the backup if the newest intact log file has an entry that differs from this member's. Indices alone do
// not reveal a copy of a quiet cluster, because a start adds a few entries. Compacted entries and unreadable files prove nothing.
func (s *Schedule) compareNewestLog(ctx context.Context, storage backup.Storage, logs []replay.LogFile) error {
	for _, file := range slices.Backward(logs) {
		err := s.compareLog(ctx, storage, file)
		if errors.Is(err, ErrLocationAhead) {
			return err
		}
		if !errors.Is(err, replay.ErrDamaged) {
			break
		}
	}
	return nil
}

// compareLog verifies a log file, and stops the backup if one of its entries differs from this member's. The error is
// ErrLocationAhead, or an error of [replay.VerifyLog].
func (s *Schedule) compareLog(ctx context.Context, storage backup.Storage, file replay.LogFile) error {
	log := s.replica.AppliedLog()
	err := replay.CompareLog(ctx, storage, file, log.Lineage, log.Entry)
	if errors.Is(err, replay.ErrDiverged) {
		return s.stop(ctx, "this cluster has other entries than "+file.Name())
	}
	return err
}

// stop stops the backup because of a file that this cluster cannot have written, and returns ErrLocationAhead.
func (s *Schedule) stop(ctx context.Context, finding string) error {
	if !s.foundAhead.Swap(true) {
		s.cfg.Log.Warnf("%s (%s)", s.stopWarning(), finding)
	}
	s.recordStop(ctx)
	return ErrLocationAhead
}

// popAndVerify removes the file with the highest log index from a listing, which must not be empty, and verifies that file.
func (s *Schedule) popAndVerify(ctx context.Context, storage backup.Storage, files *replay.Lineage) (name string, _ error) {
	if last := len(files.Logs) - 1; last >= 0 && files.Logs[last].Last.Index == files.End().Index {
		log := files.Logs[last]
		files.Logs = files.Logs[:last]
		return log.Name(), replay.VerifyLog(ctx, storage, log, s.replica.Identity().Lineage)
	}
	last := len(files.Snapshots) - 1
	snapshot := files.Snapshots[last]
	files.Snapshots = files.Snapshots[:last]
	_, err := verify(ctx, storage, snapshot)
	return snapshot.Name(), err
}
