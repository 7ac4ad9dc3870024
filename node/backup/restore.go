package backup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"holdfast/kernel"
)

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
}

// triggered is the status of a restore that has begun.
const triggered = "triggered"

// Start verifies an entire backup and then assigns the restore job to this member; see Resume. On error nothing is
// changed, unless the error reports an unknown outcome. It returns a *RequestError for an invalid request or backup,
// ErrRestoring, or an error from the store or the storage.
func (r *Restores) Start(ctx context.Context, request RestoreRequest, store Store) (*RestoreResult, error) {
	switch request.Mode {
	case "":
		request.Mode = FailIfExists
	case FailIfExists, SkipIfExists, Overwrite:
	default:
		return nil, reject("restore_mode %.100q: unknown mode; use %s, %s or %s",
			request.Mode, FailIfExists, SkipIfExists, Overwrite)
	}
	if !r.checking.TryLock() {
		return nil, ErrRestoring
	}
	defer r.checking.Unlock()
	job := new(recorder)
	p, err := r.check(ctx, request, store, job)
	if err != nil {
		return nil, err
	}
	result := &RestoreResult{JobID: job.ID, Status: triggered, Warnings: p.Warnings}
	for _, t := range p.Tables {
		status := triggered
		if t.State == Skipped {
			status = Skipped
		}
		result.Tables = append(result.Tables, TableResult{Name: t.Name, Status: status})
	}
	err = job.record(ctx, store, kernel.RestoreStep{Anywhere: !isFile(request.Location)}, step{Begun: p}, len(p.Tables)+1)
	result.Revision = job.Revision
	var rejection *kernel.Error
	switch {
	case errors.As(err, &rejection) && rejection.Code == kernel.CodeRestoreRunning:
		return nil, ErrRestoring
	case rejection != nil && rejection.Code == kernel.CodeRestoreEnded:
		// The step was retried after an unknown outcome, but had been applied, and the job has since advanced.
		return result, nil
	case errors.Is(err, kernel.ErrLimit) || rejection != nil:
		return nil, reject(
			"cannot restore %d tables in one operation: %v; nothing was changed; restore fewer tables at a time",
			len(p.Tables), err)
	case err != nil:
		return nil, err
	}
	return result, nil
}

const (
	// minStepBytes is the space reserved in a job's text for each remaining step. It fits any step without an error
	// message.
	minStepBytes = 56
	// maxStepBytes is the maximum size of a step with an error message.
	maxStepBytes = 64 << 10
)

// recorder appends steps to a job's text, the size-limited progress record in the replicated state. It reserves space
// for the remaining steps.
type recorder struct {
	kernel.RestoreJob
	free int // bytes remaining in the job's text
}

func newRecorder(job kernel.RestoreJob) *recorder {
	return &recorder{RestoreJob: job, free: kernel.MaxRestoreJobBytes - len(job.Text)}
}

// record proposes the job's next step on behalf of this member. later is the maximum number of steps that follow. The
// first step fails with kernel.ErrLimit unless all steps fit. An error message is truncated to the step's share of the
// free space.
func (j *recorder) record(ctx context.Context, store Store, next kernel.RestoreStep, s step, later int) error {
	for message := s.Error; s != (step{}); {
		text, err := json.Marshal(s)
		if err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		next.Text = string(text)
		if message == "" || len(text) <= min(j.free/(later+1), maxStepBytes) {
			break
		}
		message = strings.ToValidUTF8(message[:len(message)*3/4], "")
		s.Error = message + "..."
	}
	if need := len(next.Text) + later*minStepBytes; need > j.free && s.Begun != nil {
		return fmt.Errorf("progress record of %d bytes is %w of %d", need, kernel.ErrLimit, j.free)
	}
	next.Member = store.ID()
	if err := store.RestoreStep(ctx, j.Next(next)); err != nil {
		return err
	}
	j.Revision++
	j.free -= len(next.Text)
	return nil
}

// check verifies that a restore can complete, and prepares the first step of the job.
func (r *Restores) check(
	ctx context.Context, request RestoreRequest, store Store, job *recorder,
) (_ *RestoreProgress, err error) {
	s, err := r.Locations.openSource(ctx, request.Location, request.BackupID)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	tables, err := s.tables(request.Tables)
	if err != nil {
		return nil, err
	}
	view, err := waitForEnd(ctx, store)
	if err != nil {
		return nil, err
	}
	*job = *newRecorder(kernel.RestoreJob{ID: rand.Text()})
	if view.Job != nil {
		job.Revision = view.Job.Revision
	}
	p := &RestoreProgress{
		BackupID: request.BackupID, Location: request.Location, Mode: request.Mode,
		Status: Running, Started: time.Now().UTC(), Tables: []TableProgress{},
	}
	p.Warnings = []string{omitted}
	if s.manifest.AuthEnabled && !view.Access.Enabled {
		p.Warnings = append(p.Warnings,
			`authentication was enabled when this backup was created, but is disabled on this cluster, so all clients can access the restored keys; create users and run "holdfast auth enable"`)
	}
	if err := p.checkTargets(view, tables); err != nil {
		return nil, err
	}
	return p, r.checkFiles(ctx, view, s, tables, p)
}

// Once all tables are in place, a restore finishes within endTimeout unless its member is down.
const (
	endTimeout = 5 * time.Second
	endPoll    = 5 * time.Millisecond
)

// waitForEnd returns a linearizable view in which no restore is in progress. If a running restore has replaced all its
// tables, clients consider it finished, so waitForEnd waits up to endTimeout for its final step. Any other running
// restore results in ErrRestoring.
func waitForEnd(ctx context.Context, store Store) (*kernel.View, error) {
	for deadline := time.Now().Add(endTimeout); ; time.Sleep(endPoll) {
		view, err := store.View(ctx)
		if err != nil {
			return nil, err
		}
		switch {
		case view.Restoring.ID == "" && !view.Job.Running():
			return view, nil
		case !inPlace(view) || time.Now().After(deadline):
			return nil, ErrRestoring
		}
	}
}

// inPlace reports whether all tables of the current restore are done.
func inPlace(v *kernel.View) bool {
	p, err := progressOf(v)
	if err != nil || p == nil || v.Restoring.ID != "" {
		return false
	}
	p.noteSwap(v)
	return p.next() == len(p.Tables)
}

// checkTargets skips or rejects existing tables, depending on the restore mode.
func (p *RestoreProgress) checkTargets(v *kernel.View, tables []Table) error {
	for _, t := range tables {
		exists := t.part().exists(v)
		if exists && p.Mode == FailIfExists {
			return reject(
				"table %s already exists; nothing was changed; choose other tables, or set restore_mode to %s or %s",
				t.Name, SkipIfExists, Overwrite)
		}
		one := TableProgress{Name: t.Name, State: Waiting}
		if exists && p.Mode == SkipIfExists {
			one.State = Skipped
		}
		for _, s := range t.Shards {
			one.Keys += s.Keys
		}
		p.Tables = append(p.Tables, one)
	}
	return nil
}

// checkFiles verifies the files of all tables that are not skipped, and checks that they fit within the quota and
// MaxBytes. It also rejects top-level paths that are a key in the backup but a directory in the store, or vice versa.
func (r *Restores) checkFiles(ctx context.Context, v *kernel.View, s *source, tables []Table, p *RestoreProgress) error {
	size := uint64(0)
	usage := v.Usage
	for i, t := range tables {
		if p.Tables[i].State == Skipped {
			continue
		}
		growth := -v.TableSize(t.part().swapName())
		err := s.read(ctx, t, func(n *kernel.Node) error {
			growth += n.Size()
			size += uint64(len(n.Path) + len(n.Value))
			if strings.LastIndexByte(n.Path, '/') > 0 {
				return nil
			}
			if present, err := v.Get(n.Path); err == nil && present.Dir != n.Dir {
				return reject("table %s: %s is a %s in the store but a %s in the backup; nothing was changed; delete it, or choose other tables",
					t.Name, n.Path, kindOf(present), kindOf(n))
			}
			return nil
		})
		if errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist) {
			return reject("%v; nothing was changed; choose another backup", err)
		}
		var rejection *RequestError
		if errors.As(err, &rejection) {
			return rejection // unwrapped, to omit the file name
		}
		if err != nil {
			return err
		}
		if over := usage.Check(growth); over != nil {
			return reject(
				"table %s: %s; nothing was changed; delete keys, or raise the quota with: holdfast quota set SIZE",
				t.Name, over.Cause)
		}
		usage.Size += growth
		if r.MaxBytes > 0 && size > r.MaxBytes {
			return reject("the tables exceed this member's restore memory limit of %d MiB; nothing was changed; restore fewer tables at a time",
				r.MaxBytes>>20)
		}
	}
	return nil
}

func kindOf(n *kernel.Node) string {
	if n.Dir {
		return "directory"
	}
	return "key"
}
