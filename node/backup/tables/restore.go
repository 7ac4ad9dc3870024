package tables

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"holdfast/internal/logs"
	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/kernel/repair"
	"holdfast/kernel/tree"
	"holdfast/node/backup"
	"holdfast/node/changes"
	"holdfast/node/health"
	"holdfast/node/internal/request"
)

// ErrRestoring is returned when a restore is already in progress on any member.
var ErrRestoring = errors.New("another restore is in progress")

// ErrNoResult means that Cancel canceled the restore but could not read its result.
var ErrNoResult = errors.New("the restore was canceled, but its result could not be read")

// Restorer restores backups, one at a time per cluster. Progress is kept in the replicated state; see
// [kernel.RestoreJob]. It is safe for concurrent use.
type Restorer struct {
	// Locations opens backup storage.
	Locations backup.Locations
	// Log receives warnings for the operator. It may be nil.
	Log *logs.Logger

	checking sync.Mutex // held while a backup is checked
}

// Store is the target of a restore.
type Store interface {
	// ID returns this member's ID.
	ID() uint64
	// View returns a state that includes all acknowledged writes.
	View(context.Context) (*kernel.View, error)
	// Restore replaces a table on all members; see replica.Restore.
	Restore(ctx context.Context, id string, stage func(*kernel.Stager) (kernel.Swap, error)) error
	// RestoreStep proposes a step of a restore job. It returns a [kernel.Error] if the state machine rejects the step.
	RestoreStep(context.Context, kernel.Command) error
}

// Restore modes, which determine how existing tables are handled.
const (
	FailIfExists = "fail_if_exists"
	SkipIfExists = "skip_if_exists"
	Overwrite    = "overwrite"
)

// RestoreRequest specifies a backup to restore.
type RestoreRequest struct {
	Request
	// Mode defaults to FailIfExists.
	Mode string `json:"restore_mode"`
	// DryRun changes nothing. It returns the same preview or error as the restore would, except that skipping all keys is
	// an obstacle in the preview.
	DryRun bool `json:"dry_run,omitempty"`
}

// RestoreResult lists the tables that are being restored.
type RestoreResult struct {
	JobID string `json:"job_id"`
	// Revision orders this restore relative to others; see [RestoreProgress.Revision].
	Revision uint64        `json:"revision"`
	Tables   []TableResult `json:"tables"`
	Status   string        `json:"status"`
	// Warnings describe the data that the restore omits.
	Warnings []string `json:"warnings"`
	// Preview describes the changes, as of the start. Each table is compared again when it is replaced.
	Preview *changes.Preview `json:"preview"`
}

// The status of a restore that has begun, and that of a dry run.
const (
	triggered = "triggered"
	previewed = "previewed"
)

// Start verifies an entire backup and then assigns the restore job to this member; see Resume. On error nothing is
// changed, unless the error reports an unknown outcome. It returns a *RequestError for an invalid request or backup,
// ErrRestoring, or an error from the store or the storage.
func (r *Restorer) Start(ctx context.Context, req RestoreRequest, store Store) (*RestoreResult, error) {
	req.Mode = cmp.Or(req.Mode, FailIfExists)
	if req.Mode != FailIfExists && req.Mode != SkipIfExists && req.Mode != Overwrite {
		return nil, backup.Reject("restore_mode %.100q: unknown mode; use %s, %s or %s",
			req.Mode, FailIfExists, SkipIfExists, Overwrite)
	}
	if req.Tables != nil && len(req.Tables) == 0 {
		return nil, backup.Reject("table_names is empty; specify the tables, or omit the list to restore all tables")
	}
	if !r.checking.TryLock() {
		return nil, ErrRestoring
	}
	defer r.checking.Unlock()
	job := new(jobRecorder)
	preview := changes.NewPreview(changes.Lister{KeysOnly: true})
	progress, err := r.check(ctx, req, store, job, preview)
	if err != nil {
		return nil, request.Reject(err)
	}
	result := &RestoreResult{JobID: job.ID, Status: triggered, Warnings: progress.Warnings, Preview: preview}
	if req.DryRun {
		result.JobID = ""
		result.Status = previewed
	}
	for _, t := range progress.Tables {
		status := result.Status
		if t.State == Skipped {
			status = Skipped
		}
		result.Tables = append(result.Tables, TableResult{Name: t.Name, Status: status})
	}
	if req.DryRun {
		return result, nil
	}
	if err := preview.SkipError("restore only their tables with restore_mode " + Overwrite + ", which replaces each selected table"); err != nil {
		return nil, request.Reject(backup.Reject("%v", err))
	}
	progress.Warnings = slices.Concat(progress.Warnings, preview.Warnings)

	// Another member can take over the job, unless the backup is in a local directory.
	begin := kernel.RestoreStep{Anywhere: !isFile(req.Location)}
	laterSteps := len(progress.Tables) + 1 // one for each table, and one to end the job
	err = job.record(ctx, store, begin, step{Begun: progress}, laterSteps)
	result.Revision = job.Revision
	var rejection *kernel.Error
	switch {
	case errors.As(err, &rejection) && rejection.Code == kernel.CodeRestoreRunning:
		return nil, ErrRestoring
	case rejection != nil && rejection.Code == kernel.CodeRestoreEnded:
		// The step was retried after an unknown outcome, but had been applied, and the job has since advanced.
		return result, nil
	case errors.Is(err, kernel.ErrLimit) || rejection != nil:
		return nil, backup.Reject(
			"cannot restore %d tables in one operation: %v; nothing was changed; restore fewer tables at a time",
			len(progress.Tables), err)
	case err != nil:
		return nil, err
	}
	return result, nil
}

// check verifies that a restore can complete. It initializes *job as the successor of the previous job, fills in the
// preview, and returns the initial progress.
func (r *Restorer) check(
	ctx context.Context, request RestoreRequest, store Store, job *jobRecorder, preview *changes.Preview,
) (_ *RestoreProgress, err error) {
	src, err := openSource(ctx, &r.Locations, request.Location, request.BackupID)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	tables, err := src.tables(request.Tables)
	if err != nil {
		return nil, err
	}
	view, err := waitForPreviousRestore(ctx, store)
	if err != nil {
		return nil, err
	}
	*job = *newJobRecorder(kernel.RestoreJob{ID: rand.Text()})
	if view.Job != nil {
		job.Revision = view.Job.Revision
	}
	progress := &RestoreProgress{
		BackupID:      request.BackupID,
		Location:      request.Location,
		Mode:          request.Mode,
		IncludeLeased: request.Mode == Overwrite || view.Len()+view.V3.Keys.Len()+view.V3.Leases.Len() == 0,
		Status:        Running,
		Started:       time.Now().UTC(),
		Tables:        []TableProgress{},
		Warnings:      []string{omittedDataWarning},
	}
	if src.manifest.AuthEnabled && !view.Access.Enabled {
		progress.Warnings = append(progress.Warnings,
			`authentication was enabled when this backup was created, but is disabled on this cluster, so all clients can access the restored keys; create users and run "holdfast auth enable"`)
	}
	if err := progress.checkTargets(view, tables); err != nil {
		return nil, err
	}
	return progress, r.checkFiles(ctx, view, src, tables, progress, preview)
}

// Once all tables are in place, a restore finishes within endTimeout unless its member is down.
const (
	endTimeout = 5 * time.Second
	endPoll    = 5 * time.Millisecond
)

// waitForPreviousRestore returns a linearizable view in which no restore is in progress. If a running restore has
// replaced all its tables, clients consider it finished, so this function waits up to endTimeout for its final step.
// Any other running restore results in ErrRestoring.
func waitForPreviousRestore(ctx context.Context, store Store) (*kernel.View, error) {
	deadline := time.Now().Add(endTimeout)
	for {
		view, err := store.View(ctx)
		if err != nil {
			return nil, err
		}
		inProgress := view.Restoring.ID != "" || view.Job.Running()
		if !inProgress {
			return view, nil
		}
		if !allTablesRestored(view) || time.Now().After(deadline) {
			return nil, ErrRestoring
		}
		time.Sleep(endPoll)
	}
}

// allTablesRestored reports whether all tables of the current restore are done.
func allTablesRestored(v *kernel.View) bool {
	progress, err := progressOf(v)
	if err != nil || progress == nil || v.Restoring.ID != "" {
		return false
	}
	progress.noteSwap(v)
	return progress.nextTable() == len(progress.Tables)
}

// checkFiles verifies the files of all tables that are not skipped, adds their changes to the preview, and checks that
// they fit within the quota. It also rejects top-level paths that are a key in the backup but a directory in the store,
// or vice versa.
func (r *Restorer) checkFiles(
	ctx context.Context, view *kernel.View, src *source, tables []Table, progress *RestoreProgress, preview *changes.Preview,
) error {
	for i, t := range tables {
		if progress.Tables[i].State == Skipped {
			continue
		}
		var err error
		var stagedBytes int64
		items := func(yield func(*kernel.TableItem) bool) {
			err = src.read(ctx, t, func(item *kernel.TableItem) error {
				stagedBytes += item.Size()
				yield(item) // the loop below never stops early
				return checkTopLevelNode(view, t.Name, item.Node)
			})
		}
		earlierGrowth := preview.Growth
		for step := range view.PlanTable(string(t.table()), items, progress.rule()) {
			preview.Add(step)
			if step.Action == repair.Skip && step.To != nil && !step.To.Dir {
				progress.Tables[i].KeysSkipped++
			}
		}
		if errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist) {
			return backup.Reject("%v; nothing was changed; choose another backup", err)
		}
		if rejection, ok := errors.AsType[*backup.RequestError](err); ok {
			return rejection // unwrapped, to omit the file name
		}
		if err != nil {
			return err
		}
		// Each table is a write of its own, which fails above the quota even if an earlier table has freed more.
		usage := view.Usage
		usage.Size += earlierGrowth
		staging := kernel.Usage{Quota: usage.Quota} // it also holds the keys that are skipped or unchanged
		if exceeded := cmp.Or(usage.Check(preview.Growth-earlierGrowth), staging.Check(stagedBytes)); exceeded != nil {
			return backup.Reject(
				"table %s: %s; nothing was changed; delete keys, or %s",
				render.QuoteListEntry(t.Name), exceeded.Cause, health.QuotaAdvice(view))
		}
		if exceeded := health.CheckRestore(usage, stagedBytes); exceeded != nil {
			return backup.Reject("table %s: %s; nothing was changed", render.QuoteListEntry(t.Name), exceeded.Cause)
		}
	}
	preview.FinishAt(view)
	return nil
}

// rule returns the rule that selects the keys to restore.
func (p *RestoreProgress) rule() repair.Rule {
	return repair.Rule{IncludeLeased: p.IncludeLeased, Protected: changes.IsProgramState}
}

// omits reports whether an item is protected, and must therefore not be staged. That deletes no key, because keys are
// protected only in the modes that require an empty table.
func (p *RestoreProgress) omits(item *kernel.TableItem) bool {
	if n := item.Node; n != nil {
		return p.rule().Protects(n.Path, &repair.Version{Value: n.Value, Dir: n.Dir})
	}
	return item.Key != nil && p.rule().Protects(item.Key.Key, repair.VersionOf(item.Key))
}

// checkTopLevelNode rejects a top-level node that would replace a node of another table. n may be nil.
func checkTopLevelNode(view *kernel.View, table string, n *tree.Node) error {
	if n == nil || tree.Parent(n.Path) != "/" {
		return nil
	}
	if existing, err := view.Get(n.Path); err == nil && existing.Dir != n.Dir {
		return backup.Reject("table %s: %s is a %s in the store but a %s in the backup; nothing was changed; delete it, or choose other tables",
			render.QuoteListEntry(table), render.QuoteName(n.Path), kindOf(existing), kindOf(n))
	}
	return nil
}

func kindOf(n *tree.Node) string {
	if n.Dir {
		return "directory"
	}
	return "key"
}

// Resume restores the remaining tables of the cluster's restore job, if the job is assigned to this member. Each table
// is replaced atomically. Resume returns nil when this member has no work left. After an error the job may still be
// assigned to this member, so the caller should retry.
func (r *Restorer) Resume(ctx context.Context, store Store) error {
	view, err := store.View(ctx)
	if err != nil {
		return err
	}
	if !view.Job.Running() || view.Job.Member != store.ID() {
		return nil
	}
	job := newJobRecorder(*view.Job)
	progress, err := progressOf(view)
	if err != nil {
		r.Log.Warnf("restore: aborted: %v", err)
		return job.record(ctx, store, kernel.RestoreStep{Ended: true}, step{}, 0)
	}
	// This step aborts any work begun by an earlier process on any member. If that process stopped right after swapping
	// a table, the table is complete.
	var first step
	nextTable := progress.nextTable()
	if progress.noteSwap(view) {
		first = step{Table: nextTable, State: Completed}
	}
	if err := job.record(ctx, store, kernel.RestoreStep{Anywhere: job.Anywhere}, first, 0); err != nil {
		return err
	}
	return r.restoreTables(ctx, store, job, progress)
}

// restoreTables restores the tables that are still waiting, and then ends the job. If the backup cannot be opened, it
// ends the job with that failure.
func (r *Restorer) restoreTables(ctx context.Context, store Store, job *jobRecorder, progress *RestoreProgress) error {
	src, tables, err := r.reopen(ctx, progress)
	if err != nil {
		if ctx.Err() != nil {
			return err // the backup is not at fault, so the job can be resumed
		}
		r.Log.Warnf("restore %q: %v", progress.BackupID, err)
		return job.recordEnd(ctx, store, err.Error())
	}
	defer func() {
		if err := src.Close(); err != nil {
			r.Log.Warnf("restore %q: close backup location: %v", progress.BackupID, err)
		}
	}()

	for i := progress.nextTable(); i < len(progress.Tables); i = progress.nextTable() {
		state, reason, err := src.restore(ctx, store, job.RestoreID(i), tables[i], progress)
		if err != nil {
			return err
		}
		if state == Failed {
			r.Log.Warnf("restore %q: table %s: %s", progress.BackupID, progress.Tables[i].Name, reason)
		}

		result := step{Table: i, State: state, Error: reason}
		laterSteps := len(progress.Tables) - i
		if err := job.record(ctx, store, kernel.RestoreStep{Anywhere: job.Anywhere}, result, laterSteps); err != nil {
			return err
		}
		progress.Tables[i].end(state, reason)
	}
	return job.recordEnd(ctx, store, "")
}

// reopen opens the backup for a restore that is in progress.
func (r *Restorer) reopen(ctx context.Context, progress *RestoreProgress) (*source, []Table, error) {
	src, err := openSource(ctx, &r.Locations, progress.Location, progress.BackupID)
	if err != nil {
		return nil, nil, err
	}
	var names []string
	for _, t := range progress.Tables {
		names = append(names, t.Name)
	}
	tables, err := src.tables(names)
	if err != nil {
		return nil, nil, errors.Join(err, src.Close())
	}
	return src, tables, nil
}

// Cancel cancels the cluster's restore job, leaving the remaining tables unchanged. It returns the canceled restore, or
// nil if none was in progress.
func Cancel(ctx context.Context, store Store) (*RestoreProgress, error) {
	var recordErr error
	var triedRevision uint64
	for {
		view, err := store.View(ctx)
		if err != nil {
			return nil, err
		}
		if !view.Job.Running() {
			return nil, nil
		}
		if view.Job.Revision == triedRevision { // the revision is unchanged, so a retry would also fail
			return nil, recordErr
		}
		triedRevision = view.Job.Revision
		job := newJobRecorder(*view.Job)
		now := time.Now().UTC()
		end := kernel.RestoreStep{Ended: true, AnyRevision: true}
		recordErr = job.record(ctx, store, end, step{Ended: &now, Error: canceled}, 0)
		if errors.As(recordErr, new(*kernel.Error)) {
			continue // the job may have changed since the view was read
		}
		if recordErr != nil {
			return nil, recordErr
		}
		if view, err = store.View(ctx); err != nil {
			// Do not wrap err, because a store error would imply that nothing was changed.
			return nil, fmt.Errorf("%w: %v", ErrNoResult, err)
		}
		return LastRestore(view), nil
	}
}
