package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/kernel"
)

// Resume restores the remaining tables of the cluster's restore job, if the job is assigned to this member. Each table
// is replaced atomically. Resume returns nil when this member has no work left. After an error the job may still be
// assigned to this member, so the caller should retry.
func (r *Restores) Resume(ctx context.Context, store Store) error {
	view, err := store.View(ctx)
	if err != nil || !view.Job.Running() || view.Job.Member != store.ID() {
		return err
	}
	job := newRecorder(*view.Job)
	p, err := progressOf(view)
	if err != nil {
		r.Logf("restore: aborted: %v", err)
		return job.record(ctx, store, kernel.RestoreStep{Ended: true}, step{}, 0)
	}
	// This step aborts any work begun by an earlier process on any member. If that process stopped right after swapping
	// a table, the table is complete.
	var first step
	if i := p.next(); p.noteSwap(view) {
		first = step{Table: i, State: Completed}
	}
	if err := job.record(ctx, store, kernel.RestoreStep{Anywhere: job.Anywhere}, first, 0); err != nil {
		return err
	}
	return r.restoreTables(ctx, store, job, p)
}

func (r *Restores) restoreTables(ctx context.Context, store Store, job *recorder, p *RestoreProgress) error {
	s, tables, failure := r.reopen(ctx, p)
	if failure != nil && ctx.Err() != nil {
		return failure
	}
	if failure == nil {
		defer func() {
			if err := s.Close(); err != nil {
				r.Logf("restore %q: close backup location: %v", p.BackupID, err)
			}
		}()
	}
	for i := p.next(); i < len(p.Tables) && failure == nil; i = p.next() {
		done := step{Table: i}
		var err error
		if done.State, done.Error, err = s.restore(ctx, store, job.RestoreID(i), tables[i], p.Mode); err != nil {
			return err
		}
		if done.State == Failed {
			r.Logf("restore %q: table %s: %s", p.BackupID, p.Tables[i].Name, done.Error)
		}
		if err := job.record(ctx, store, kernel.RestoreStep{Anywhere: job.Anywhere}, done, len(p.Tables)-i); err != nil {
			return err
		}
		p.Tables[i].end(done.State, done.Error)
	}
	now := time.Now().UTC()
	why := ""
	if failure != nil {
		why = failure.Error()
		r.Logf("restore %q: %v", p.BackupID, failure)
	}
	return job.record(ctx, store, kernel.RestoreStep{Ended: true}, step{Ended: &now, Error: why}, 0)
}

// reopen opens the backup for a restore that is in progress.
func (r *Restores) reopen(ctx context.Context, p *RestoreProgress) (*source, []Table, error) {
	s, err := r.Locations.openSource(ctx, p.Location, p.BackupID)
	if err != nil {
		return nil, nil, err
	}
	var names []string
	for _, t := range p.Tables {
		names = append(names, t.Name)
	}
	tables, err := s.tables(names)
	if err != nil {
		return nil, nil, errors.Join(err, s.Close())
	}
	return s, tables, nil
}

// restore replaces one table and returns its resulting state (Completed, Skipped or Failed), with the reason for a
// failure. It returns an error if the store neither accepted nor rejected the table.
func (s *source) restore(ctx context.Context, store Store, id string, t Table, mode string) (state, why string, err error) {
	var unread error
	err = store.Restore(ctx, id, func(to *kernel.Stager) (kernel.Swap, error) {
		var refused error
		unread = s.read(ctx, t, func(n *kernel.Node) error { refused = to.Node(n); return refused })
		if refused != nil {
			unread = nil
			return kernel.Swap{}, refused
		}
		// Without a lineage, the backup is treated as another cluster's.
		origin, _ := kernel.ParseLineage(s.manifest.Lineage)
		return kernel.Swap{
			Table: t.part().swapName(), Overwrite: mode == Overwrite, Index: s.manifest.Index, Now: s.manifest.ClusterTime,
			Origin: origin, SavedAt: s.manifest.Timestamp.UnixMicro(),
		}, unread
	})
	var rejection *kernel.Error
	switch {
	case err == nil:
		return Completed, "", nil
	case ctx.Err() != nil:
		return "", "", err
	case unread != nil:
		return Failed, fmt.Sprintf("read the backup: %v", unread), nil
	case !errors.As(err, &rejection) || rejection.Code == kernel.CodeRestoreEnded ||
		rejection.Code == kernel.CodeRestoreRunning:
		return "", "", err
	case mode == SkipIfExists && rejection.Code == kernel.CodeNodeExist && rejection.Cause == t.part().swapName():
		return Skipped, "", nil // the table was created after the restore began
	}
	return Failed, err.Error(), nil
}

// Cancel cancels the cluster's restore job, leaving the remaining tables unchanged. It returns the canceled restore, or
// nil if none was in progress.
func Cancel(ctx context.Context, store Store) (*RestoreProgress, error) {
	var rejected error
	for tried := uint64(0); ; {
		view, err := store.View(ctx)
		if err != nil || !view.Job.Running() {
			return nil, err
		}
		if view.Job.Revision == tried { // the revision is unchanged, so a retry would also fail
			return nil, rejected
		}
		tried = view.Job.Revision
		job := newRecorder(*view.Job)
		now := time.Now().UTC()
		end := kernel.RestoreStep{Ended: true, AnyRevision: true}
		rejected = job.record(ctx, store, end, step{Ended: &now, Error: canceled}, 0)
		if errors.As(rejected, new(*kernel.Error)) {
			continue
		}
		if rejected != nil {
			return nil, rejected
		}
		if view, err = store.View(ctx); err != nil {
			// Do not wrap err, because a store error would imply that nothing was changed.
			return nil, fmt.Errorf("%w: %v", ErrNoResult, err)
		}
		return LastRestore(view), nil
	}
}
