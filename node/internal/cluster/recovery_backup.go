package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
)

// Results of [Recovery.CheckBackup].
var (
	// ErrBehindBackup means that a recovery would discard writes that the backup has.
	ErrBehindBackup = errors.New("the backup has writes that this member lacks")
	// ErrBackupNotChecked means that the member could not be compared with a backup. It does not prevent a recovery.
	ErrBackupNotChecked = errors.New("the backup was not checked")
)

// backupCheckTimeout bounds a comparison with the backup, which may have failed along with the members. It equals the time
// after which a running member gives up on its location.
const backupCheckTimeout = 30 * time.Second

// BackupLocation is where a cluster keeps its continuous backup. The zero value means that there is none.
type BackupLocation struct {
	// Name identifies the location in messages.
	Name string
	// Open opens the location for reading, with the backup's keys if they are available.
	Open func(context.Context) (backup.Storage, error)
}

// CheckBackup compares the member with the backup of its lineage, and changes nothing. It returns nil if the recovery would lose
// no write that the backup has. Otherwise, the error wraps ErrBehindBackup, ErrBackupNotChecked or the error of ctx.
//
// The names of the files usually decide. The files are read only if the backup ends with entries that may have changed no data,
// such as those of an election, or with a snapshot of an entry that this member does not know to be committed.
func (r *Recovery) CheckBackup(ctx context.Context, location BackupLocation) error {
	if location.Open == nil {
		return fmt.Errorf("%w, because no --snapshot-location is set", ErrBackupNotChecked)
	}
	limited, cancel := context.WithTimeoutCause(ctx, backupCheckTimeout, fmt.Errorf("no result within %v", backupCheckTimeout))
	defer cancel()
	var finding *newerBackup
	catalog, err := readBackup(limited, location, func(storage backup.Storage) (replay.Catalog, error) {
		return replay.ListSnapshots(limited, storage)
	})
	if err == nil {
		finding, err = r.compareWithBackup(limited, location, catalog)
	}
	successor := catalog.Successor(r.Lineage)
	switch name := backup.Redacted(location.Name); {
	case ctx.Err() != nil:
		return fmt.Errorf("compare the member with its backup: %w", ctx.Err())
	case finding != nil:
		return fmt.Errorf("%w: %s", ErrBehindBackup, finding.describe(r, name, err))
	case err != nil:
		return fmt.Errorf("%w: %s: %v", ErrBackupNotChecked, name, err)
	case successor != nil: // it may be unrelated, such as an empty cluster that formed by mistake
		return fmt.Errorf("%w beyond lineage %s: %s has the later lineage %s, whose writes this member may lack",
			ErrBackupNotChecked, r.Lineage, name, successor.Name)
	}
	return nil
}

// newerBackup is a lineage in the backup that has writes that a member lacks.
type newerBackup struct{ *replay.Lineage }

// describe explains the finding, and names the restore. readErr is the reason why only the names of the files were compared, or nil.
func (b *newerBackup) describe(r *Recovery, location string, readErr error) string {
	text := fmt.Sprintf("lineage %s in %s ends at %v, log entry %d, but this member ends at %v, log entry %d (term %d)",
		b.Name, location, b.End(), b.End().Index, replay.PointOf(r.member.State), r.Last, r.Term)
	if b.Name != r.Lineage {
		text += ", and its data was set aside in favor of another cluster"
	}
	if readErr != nil {
		text += fmt.Sprintf(", and the later entries cannot be read (%v)", readErr)
	}
	return text + fmt.Sprintf(`; recover a more recent member, or restore the cluster from the result of "holdfast snapshot save --from %s --lineage %s FILE" (see docs/guides/disaster.md or helm.md)`,
		render.ShellWord(location), b.Name)
}

// compareWithBackup returns the backup if it is newer than the member. It also returns the error that has ended the comparison early.
// snapshots is the result of [replay.ListSnapshots].
func (r *Recovery) compareWithBackup(ctx context.Context, location BackupLocation, snapshots replay.Catalog) (*newerBackup, error) {
	lineage := r.Lineage
	wasSetAside := r.dir != r.target.Path()
	if successor := snapshots.Successor(lineage); wasSetAside && successor != nil { // typically because another member was recovered
		lineage = successor.Name
	}
	files, err := readBackup(ctx, location, func(storage backup.Storage) (*replay.Lineage, error) {
		return replay.ListLineage(ctx, storage, lineage)
	})
	if err != nil {
		// Listing the log can take much longer, and the snapshots alone may show that the backup is newer.
		if listed := snapshots.Find(lineage); listed != nil && (lineage != r.Lineage || r.lacksRevision(listed)) {
			return &newerBackup{Lineage: listed}, err
		}
		return nil, err
	}
	switch {
	case lineage != r.Lineage:
		return &newerBackup{Lineage: files}, nil
	case files.End().Index == 0:
		return nil, fmt.Errorf("%w for lineage %s", replay.ErrEmpty, lineage)
	}

	lacks, isCertain := r.lacksEntries(files)
	if !lacks && isCertain {
		return nil, nil
	}
	if r.lacksRevision(files) {
		return &newerBackup{Lineage: files}, nil
	}
	end, err := readBackup(ctx, location, func(storage backup.Storage) (*replay.Result, error) {
		return (&replay.Reader{Storage: storage, Lineage: files}).Rebuild(ctx, replay.Target{})
	})
	if err == nil {
		lacks = !r.includes(end.State)
	}
	if lacks {
		return &newerBackup{Lineage: files}, err
	}
	return nil, err
}

// lacksRevision reports whether the files end with a higher revision than the member.
func (r *Recovery) lacksRevision(files *replay.Lineage) bool {
	return files.End().Revision > replay.PointOf(r.member.State).Revision
}

// lacksEntries reports whether the names of the files show that the backup has an entry that the member lacks. A high index is not
// enough: an isolated leader appends entries at indices that its successor fills with others.
func (r *Recovery) lacksEntries(files *replay.Lineage) (lacks, isCertain bool) {
	end := files.End()
	if end.Index > r.Last {
		return true, true
	}
	confirmed := r.Committed
	if n := len(files.Logs); n > 0 {
		last := files.Logs[n-1].Last
		if own, found := r.member.TraceAt(last.Index); found && (own.Revision != last.Revision || own.UnixMilli != last.Time.UnixMilli()) {
			return true, true
		}
		confirmed = max(confirmed, last.Index)
	}
	if end.Index <= confirmed {
		return false, true
	}
	own, _ := r.member.TraceAt(end.Index) // the time in the name of a snapshot is not that of its last entry
	if own.Revision != end.Revision {
		return true, true
	}
	return false, false
}

// includes reports whether the member's log leads through a state, or ends with the same data.
func (r *Recovery) includes(other *kernel.State) bool {
	if trace, found := r.member.TraceAt(other.AppliedIndex()); found && trace.HistoryHash == other.HistoryHash() {
		return true
	}
	own := r.member.State
	return own.Index() == other.Index() && own.V3().Keys.Revision() == other.V3().Keys.Revision() &&
		r.QuotaOverride == other.Settings().QuotaOverride && own.Snapshot().StateHash() == other.Snapshot().StateHash()
}

// readBackup opens a location and calls read. It returns when ctx is done, even if a hung file system blocks the call.
func readBackup[T any](ctx context.Context, location BackupLocation, read func(backup.Storage) (T, error)) (T, error) {
	var result, zero T
	done := make(chan error, 1)
	go func() {
		storage, err := location.Open(ctx)
		if err == nil {
			result, err = read(storage)
			err = errors.Join(err, storage.Close())
		}
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
}

// requireBackupNotNewer applies [Recovery.CheckBackup] to a recovery that a node runs itself, with its own location.
func (r *Recovery) requireBackupNotNewer(ctx context.Context, cfg *Config) error {
	if r.alone {
		return nil
	}
	err := fmt.Errorf("%w, because this node forms a separate cluster", ErrBackupNotChecked)
	if !r.separate {
		err = r.CheckBackup(ctx, cfg.Backup)
	}
	switch {
	case errors.Is(err, ErrBackupNotChecked):
		cfg.Log.Warnf("recovery: %v", err)
		return nil
	case errors.Is(err, ErrBehindBackup):
		return fmt.Errorf("%w; to discard those writes instead, run: holdfast recover --ignore-backup --data-dir %s", err, render.ShellWord(r.target.Path()))
	}
	return err
}
