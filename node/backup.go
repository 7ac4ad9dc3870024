package node

import (
	"context"
	"fmt"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/schedule"
	"holdfast/node/backup/tables"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/request"
)

// restoreRetryPause is the delay before a failed table restore is resumed.
const restoreRetryPause = time.Second

// BackupTables writes a backup of some or all tables, and returns when it is complete. See [tables.Creator.Create].
func (m *Member) BackupTables(ctx context.Context, c Caller, req tables.Request) (*tables.Result, error) {
	store := m.tableStore(m.node.proposer(c))
	held, release := m.replica.HoldState(ctx)
	defer release()
	result, err := m.backups.Create(held, m.backupWriterID(), req, store.View)
	if err == nil && result.Status == tables.Completed && !result.OmitsKeys {
		if err := schedule.TableBackup.RecordSuccess(ctx, m.replica, time.Now()); err != nil {
			m.backups.Log.Warnf("backup %q completed, but updating the last-success metric failed: %v",
				req.BackupID, err)
		}
	}
	return result, request.Reject(err) // a backup does not change the store
}

// backupWriterID returns a name for this member that is unique among the members of all clusters, or "" if the member
// does not know its lineage yet.
func (m *Member) backupWriterID() string {
	lineage := m.Identity().Lineage
	if lineage == (kernel.Lineage{}) {
		return ""
	}
	return fmt.Sprintf("%x/%x", lineage, m.ID())
}

// BackupProgress describes this member's current or last backup.
func (m *Member) BackupProgress() tables.Progress { return m.backups.Progress() }

// ListBackups lists the backups at a location. See [tables.Creator.List].
func (m *Member) ListBackups(ctx context.Context, location string) (*tables.Listing, error) {
	listing, err := m.backups.List(ctx, location)
	return listing, request.Reject(err)
}

// RestoreTables verifies a backup and starts to restore its tables in the background. [tables.LastRestore] reports the
// progress. See [tables.Restorer.Start].
func (m *Member) RestoreTables(
	ctx context.Context, c Caller, req tables.RestoreRequest,
) (*tables.RestoreResult, error) {
	held, release := m.replica.HoldState(ctx) // the backup is compared with one version of the store
	defer release()
	result, err := m.restores.Start(held, req, m.tableStore(m.node.proposer(c)))
	return result, backup.WithCause(held, err)
}

// CancelRestore cancels the cluster's table restore and returns its final state, or nil if none is running.
func (m *Member) CancelRestore(ctx context.Context, c Caller) (*tables.RestoreProgress, error) {
	return tables.Cancel(ctx, m.tableStore(m.node.proposer(c)))
}

// runRestoreJobs runs the table restores that are assigned to this member, until ctx is canceled. A restore that fails
// is retried after a pause.
func (m *Member) runRestoreJobs(ctx context.Context) {
	store := m.tableStore(replica.Internal()) // the job was authorized when it was created
	needsRetry := false
	lastWarning := "" // avoids logging the same error on every retry
	for {
		var retry <-chan time.Time // blocks forever while it is nil
		if needsRetry {
			retry = time.After(restoreRetryPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.replica.RestoreJobAssigned():
		case <-retry:
		}

		err := m.restores.Resume(ctx, store)
		if err == nil {
			needsRetry = false
			lastWarning = ""
			continue
		}
		if ctx.Err() == nil && err.Error() != lastWarning {
			needsRetry = true
			lastWarning = err.Error()
			m.restores.Log.Warnf("restore: %v; retrying", err)
		}
	}
}

// tableStore implements tables.Store on behalf of one caller.
type tableStore struct {
	replica *replica.Replica
	caller  replica.Caller
}

func (m *Member) tableStore(caller replica.Caller) tableStore {
	return tableStore{replica: m.replica, caller: caller}
}

// ID returns the member ID.
func (s tableStore) ID() uint64 { return s.replica.Status().ID }

// View returns a linearizable view, or ErrForbidden if the caller is not permitted to read it.
func (s tableStore) View(ctx context.Context) (*kernel.View, error) {
	v, err := s.replica.Linearizable(ctx)
	if err == nil && !s.caller.Permitted(v.Access) {
		return nil, ErrForbidden
	}
	return v.View, err
}

// Restore implements tables.Store.
func (s tableStore) Restore(ctx context.Context, id string, stage func(*kernel.Stager) (kernel.Swap, error)) error {
	return s.replica.Restore(ctx, s.caller, id, stage)
}

// RestoreStep implements tables.Store.
func (s tableStore) RestoreStep(ctx context.Context, step kernel.Command) error {
	return s.replica.RestoreStep(ctx, s.caller, step)
}
