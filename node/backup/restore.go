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

// What a restore does with a table that exists.
const (
	FailIfExists = "fail_if_exists"
	SkipIfExists = "skip_if_exists"
	Overwrite    = "overwrite"
)

// RestoreRequest names a backup to restore.
type RestoreRequest struct {
	Request
	// Mode is FailIfExists if it is empty.
	Mode string `json:"restore_mode"`
}

// RestoreResult says which tables are being restored.
type RestoreResult struct {
	JobID string `json:"job_id"`
	// Revision is less than that of each later restore: see RestoreProgress.
	Revision uint64        `json:"revision"`
	Tables   []TableResult `json:"tables"`
	Status   string        `json:"status"`
	// Warnings state what the restore omits.
	Warnings []string `json:"warnings"`
}

// triggered is the status of a restore that has begun.
const triggered = "triggered"

// Start checks a backup to its end, and then makes it this member's job to restore its tables: see CarryOn.
// If Start returns an error, nothing is changed, unless it says that the outcome is unknown. Errors are of type
// *Refusal if the request or the backup is at fault, ErrRestoring, and those of the store and the storage.
func (r *Restores) Start(ctx context.Context, request RestoreRequest, store Store) (*RestoreResult, error) {
	switch request.Mode {
	case "":
		request.Mode = FailIfExists
	case FailIfExists, SkipIfExists, Overwrite:
	default:
		return nil, reject("restore_mode %.100q: unknown mode; use %s, %s or %s", request.Mode, FailIfExists, SkipIfExists, Overwrite)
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
		// The step had been made, but this was unknown, so it was repeated. The job has gone on meanwhile.
		return result, nil
	case errors.Is(err, kernel.ErrLimit) || rejection != nil:
		return nil, reject("cannot restore %d tables in one operation: %v; nothing was changed; restore fewer tables at a time", len(p.Tables), err)
	case err != nil:
		return nil, err
	}
	return result, nil
}

const (
	// minStepBytes is the space that a job's text reserves for each later step. It holds any step without its error message.
	minStepBytes = 56
	// maxStepBytes limits a step with an error message.
	maxStepBytes = 64 << 10
)

// recorder records the steps of a job so that its text never runs out of space.
type recorder struct {
	kernel.RestoreJob
	free int // bytes that the text may still grow
}

func newRecorder(job kernel.RestoreJob) *recorder {
	return &recorder{job, kernel.MaxRestoreJobBytes - len(job.Text)}
}

// record proposes the next step of the job on behalf of this member. At most later steps follow it. The first step fails with
// kernel.ErrLimit unless they all fit. An error message is shortened to the step's share of the free space.
func (j *recorder) record(ctx context.Context, store Store, next kernel.RestoreStep, s step, later int) error {
	for message := s.Error; s != (step{}); {
		text, err := json.Marshal(s)
		if err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		if next.Text = string(text); message == "" || len(text) <= min(j.free/(later+1), maxStepBytes) {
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

// check checks everything that can keep a restore from being completed. It prepares the first step of the job.
func (r *Restores) check(ctx context.Context, request RestoreRequest, store Store, job *recorder) (_ *RestoreProgress, err error) {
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
		p.Warnings = append(p.Warnings, `authentication was enabled when this backup was created, but is disabled on this cluster, so all clients can access the restored keys; create users and run "holdfast auth enable"`)
	}
	if err := p.checkTargets(view, tables); err != nil {
		return nil, err
	}
	return p, r.checkFiles(ctx, view, s, tables, p)
}

// A restore whose tables are all in place ends within endTime, unless the member that carries it out is away.
const (
	endTimeout = 5 * time.Second
	endPoll    = 5 * time.Millisecond
)

// waitForEnd returns a state with all acknowledged writes, in which no restore is under way. For clients that read
// the last table of a restore, the restore has ended. So its end is waited for. While tables are missing, the error is
// ErrRestoring.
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

// inPlace reports whether all tables of the restore that is under way are done.
func inPlace(v *kernel.View) bool {
	p, err := progressOf(v)
	if err != nil || p == nil || v.Restoring.ID != "" {
		return false
	}
	p.noteSwap(v)
	return p.next() == len(p.Tables)
}

// checkTargets finds the tables that exist, and skips or refuses them.
func (p *RestoreProgress) checkTargets(v *kernel.View, tables []Table) error {
	for _, t := range tables {
		exists := t.part().exists(v)
		if exists && p.Mode == FailIfExists {
			return reject("table %s already exists; nothing was changed; choose other tables, or set restore_mode to %s or %s", t.Name, SkipIfExists, Overwrite)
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

// checkFiles reads all files of the tables. It also finds keys where the store has a directory, and the
// reverse.
func (r *Restores) checkFiles(ctx context.Context, v *kernel.View, s *source, tables []Table, p *RestoreProgress) error {
	size, usage := uint64(0), v.Usage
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
		var rejection *Refusal
		if errors.As(err, &rejection) {
			return rejection // without the name of the file
		}
		if err != nil {
			return err
		}
		if over := usage.Check(growth); over != nil {
			return reject("table %s: %s; nothing was changed; delete keys, or raise the quota with: holdfast quota set SIZE", t.Name, over.Cause)
		}
		usage.Size += growth
		if r.MaxBytes > 0 && size > r.MaxBytes {
			return reject("the tables exceed this member's restore memory limit of %d MiB; nothing was changed; restore fewer tables at a time", r.MaxBytes>>20)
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
