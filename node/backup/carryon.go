package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/kernel"
)

// CarryOn restores the remaining tables of the cluster's job, if that is the job of this member. Each table
// changes at one moment. It returns nil when there is nothing more to do here. After an error the job may
// still be that of this member, and CarryOn is to be called again.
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
	// This step ends what an earlier process has begun, here or at another member. If the swap of a table was
	// its last act, the table is done.
	var first step
	if i := p.next(); p.noteSwap(view) {
		first = step{Table: i, State: Completed}
	}
	if err := job.record(ctx, store, kernel.RestoreStep{Anywhere: job.Anywhere}, first, 0); err != nil {
		return err
	}
	return r.restoreTables(ctx, store, job, p)
}

// restoreTables restores the tables that wait.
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
	now, why := time.Now().UTC(), ""
	if failure != nil {
		why = failure.Error()
		r.Logf("restore %q: %v", p.BackupID, failure)
	}
	return job.record(ctx, store, kernel.RestoreStep{Ended: true}, step{Ended: &now, Error: why}, 0)
}

// reopen opens the backup of a restore that has begun.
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

// restore replaces one table, and returns its new state. It returns an error if the store did not take the
// table, and did not refuse it either.
func (s *source) restore(ctx context.Context, store Store, id string, t Table, mode string) (state, why string, err error) {
	var unread error
	err = store.Restore(ctx, id, func(to *kernel.Stager) (kernel.Swap, error) {
		var refused error
		unread = s.read(ctx, t, func(n *kernel.Node) error { refused = to.Node(n); return refused })
		if refused != nil {
			unread = nil
			return kernel.Swap{}, refused
		}
		origin, _ := kernel.ParseLineage(s.manifest.Lineage) // without one, the backup counts as another cluster's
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
	case !errors.As(err, &rejection) || rejection.Code == kernel.CodeRestoreEnded || rejection.Code == kernel.CodeRestoreRunning:
		return "", "", err
	case mode == SkipIfExists && rejection.Code == kernel.CodeNodeExist && rejection.Cause == t.part().swapName():
		return Skipped, "", nil // it was made since the restore began
	}
	return Failed, err.Error(), nil
}

// Cancel ends the job of the cluster. Tables that are not restored yet stay as they are. It returns the
// restore that has ended, or nil if none was under way.
func Cancel(ctx context.Context, store Store) (*RestoreProgress, error) {
	var rejected error
	for tried := uint64(0); ; {
		view, err := store.View(ctx)
		if err != nil || !view.Job.Running() {
			return nil, err
		}
		if view.Job.Revision == tried { // no other step came between, so a retry would fail too
			return nil, rejected
		}
		tried = view.Job.Revision
		job, now := newRecorder(*view.Job), time.Now().UTC()
		end := kernel.RestoreStep{Ended: true, AnyRevision: true}
		rejected = job.record(ctx, store, end, step{Ended: &now, Error: canceled}, 0)
		if errors.As(rejected, new(*kernel.Error)) {
			continue
		}
		if rejected != nil {
			return nil, rejected
		}
		if view, err = store.View(ctx); err != nil {
			// Not wrapped: the store's errors mean that nothing was done.
			return nil, fmt.Errorf("%w: %v", ErrNoResult, err)
		}
		return LastRestore(view), nil
	}
}
