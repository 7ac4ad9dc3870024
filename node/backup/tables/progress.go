package tables

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/node/backup"
)

// canceled is the error message for tables that a canceled restore did not reach.
const canceled = "the restore was cancelled"

// Table states during a restore, in addition to Completed and Failed.
const (
	Waiting = "waiting"
	Copying = "copying"
	Skipped = "skipped"
)

// RestoreProgress describes a restore.
type RestoreProgress struct {
	JobID string `json:"job_id"` // unique to each restore
	// Revision increases with every step of every restore, so it can be used to order restores.
	Revision uint64 `json:"revision,omitempty"`
	BackupID string `json:"backup_id"`
	Location string `json:"location"`
	Mode     string `json:"restore_mode"`
	// IncludeLeased is set if keys with a lease or a TTL are restored too: in the mode Overwrite, or into an empty cluster.
	IncludeLeased bool `json:"include_leased,omitempty"`
	// Member is the hexadecimal ID of the member that runs the restore.
	Member string `json:"member"`
	// Status is Running until the restore is Completed, Partial or Failed.
	Status  string          `json:"status"`
	Started time.Time       `json:"started"`
	Ended   *time.Time      `json:"ended,omitempty"`
	Tables  []TableProgress `json:"tables"`
	// Warnings describe the data that the restore omits, and include those of the preview.
	Warnings []string `json:"warnings,omitempty"`
}

// TableProgress describes the progress of restoring one table.
type TableProgress struct {
	Name     string `json:"name"`
	State    string `json:"state"`
	Error    string `json:"error,omitempty"`
	KeysDone uint64 `json:"keys_done"`
	Keys     uint64 `json:"keys"`
	// KeysSkipped is how many of the Keys in the backup are not restored, according to the preview.
	KeysSkipped uint64 `json:"keys_skipped,omitempty"`
}

// step is the JSON encoding of one step in a job's text. The first step sets Begun, and the last sets Ended.
type step struct {
	Begun *RestoreProgress `json:"begun,omitempty"`
	// Table is the index of a finished table. State and Error are its result.
	Table int        `json:"table,omitempty"`
	State string     `json:"state,omitempty"`
	Error string     `json:"error,omitempty"`
	Ended *time.Time `json:"ended,omitempty"`
}

// LastRestore returns the cluster's current or most recent restore, or nil if there is none.
func LastRestore(v *kernel.View) *RestoreProgress {
	if v == nil {
		return nil
	}
	progress, err := progressOf(v)
	if err != nil || progress == nil {
		return nil
	}
	i := progress.nextTable()
	hasNextTable := progress.Status == Running && i < len(progress.Tables)
	if hasNextTable && v.Job.IsTable(v.Restoring.ID, i) {
		current := &progress.Tables[i]
		// Cap the count, because Nodes includes directories.
		current.State = Copying
		current.KeysDone = min(uint64(v.Restoring.Nodes), current.Keys)
	}
	return progress
}

// progressOf reconstructs the progress of the restore job in v by replaying the steps in the job's text. It returns nil
// if there is no job.
func progressOf(v *kernel.View) (progress *RestoreProgress, err error) {
	job := v.Job
	if job == nil {
		return nil, nil
	}
	var lastStep step
	decoder := json.NewDecoder(strings.NewReader(job.Text))
	for decoder.More() {
		var s step
		if err := decoder.Decode(&s); err != nil {
			return nil, fmt.Errorf("decode restore progress: %w", err)
		}
		switch {
		case s.Begun != nil:
			progress = s.Begun
		case progress == nil || s.Table < 0 || s.Table >= len(progress.Tables):
			return nil, errors.New("the restore progress record was written by a different version")
		case s.Ended != nil:
			lastStep = s
		default:
			progress.Tables[s.Table].end(s.State, s.Error)
		}
	}
	if progress == nil {
		return nil, errors.New("the restore progress record is empty")
	}
	if job.Ended {
		if lastStep.Ended == nil { // the text had no space for the last step
			lastStep = step{Ended: &progress.Started, Error: canceled}
		}
		progress.noteSwap(v) // the job may have been canceled before a swap was recorded
		progress.end(*lastStep.Ended, lastStep.Error)
	}
	progress.JobID = job.ID
	progress.Revision = job.Revision
	progress.Member = strconv.FormatUint(job.Member, 16)
	return progress, nil
}

// noteSwap marks the next table as completed if v shows that it was swapped but the step was not recorded. It reports
// whether the table was marked.
func (p *RestoreProgress) noteSwap(v *kernel.View) bool {
	i := p.nextTable()
	swapped := i < len(p.Tables) && v.Job.IsTable(v.Restored, i)
	if swapped {
		p.Tables[i].end(Completed, "")
	}
	return swapped
}

// nextTable returns the index of the first waiting table, or len(p.Tables) if there is none.
func (p *RestoreProgress) nextTable() int {
	for i := range p.Tables {
		if p.Tables[i].State == Waiting {
			return i
		}
	}
	return len(p.Tables)
}

func (t *TableProgress) end(state, failure string) {
	t.State = state
	t.Error = failure
	if state == Completed {
		t.KeysDone = t.Keys
	}
}

// end records the end of the restore. Tables that are still waiting fail with the given reason.
func (p *RestoreProgress) end(at time.Time, why string) {
	failed := 0
	for i := range p.Tables {
		t := &p.Tables[i]
		if t.State == Waiting {
			t.end(Failed, why)
		}
		if t.State == Failed {
			failed++
		}
	}
	p.Ended = &at
	switch failed {
	case 0:
		p.Status = Completed
	case len(p.Tables):
		p.Status = Failed
	default:
		p.Status = Partial
	}
}

const (
	// minStepBytes is the space reserved in a job's text for each remaining step. It fits any step without an error
	// message.
	minStepBytes = 56
	// maxStepBytes is the maximum size of a step with an error message.
	maxStepBytes = 64 << 10
)

// jobRecorder appends steps to a job's text, the size-limited progress record in the replicated state. It reserves
// space for the remaining steps.
type jobRecorder struct {
	kernel.RestoreJob
	free int // bytes remaining in the job's text
}

func newJobRecorder(job kernel.RestoreJob) *jobRecorder {
	return &jobRecorder{RestoreJob: job, free: kernel.MaxRestoreJobBytes - len(job.Text)}
}

// record proposes the job's next step on behalf of this member. later is the maximum number of steps that follow. The
// first step fails with kernel.ErrLimit unless all steps fit. An error message is truncated to the step's share of the
// free space.
func (j *jobRecorder) record(ctx context.Context, store Store, next kernel.RestoreStep, s step, later int) error {
	hasContent := s != (step{})
	if hasContent {
		share := min(j.free/(later+1), maxStepBytes)
		text, err := s.encodeTruncated(share)
		if err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		next.Text = text
	}

	isFirstStep := s.Begun != nil
	need := len(next.Text) + later*minStepBytes
	if isFirstStep && need > j.free {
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

// recordEnd proposes the job's last step. Tables that are still waiting fail with the given reason.
func (j *jobRecorder) recordEnd(ctx context.Context, store Store, reason string) error {
	now := time.Now().UTC()
	return j.record(ctx, store, kernel.RestoreStep{Ended: true}, step{Ended: &now, Error: reason}, 0)
}

// encodeTruncated returns the JSON encoding of s. It shortens the error message, a quarter at a time, until the
// encoding fits in maxBytes or nothing is left of the message.
func (s step) encodeTruncated(maxBytes int) (string, error) {
	message := s.Error
	for {
		text, err := json.Marshal(s)
		if err != nil {
			return "", err
		}
		if message == "" || len(text) <= maxBytes {
			return string(text), nil
		}
		message = strings.ToValidUTF8(message[:len(message)*3/4], "")
		s.Error = message + "..."
	}
}

// checkTargets adds an entry to p.Tables for each table. A table that already exists is overwritten, skipped or
// rejected, depending on the restore mode.
func (p *RestoreProgress) checkTargets(v *kernel.View, tables []Table) error {
	for _, t := range tables {
		exists := t.table().size(v) > 0
		if exists && p.Mode == FailIfExists {
			return backup.Reject(
				"table %s already exists; nothing was changed; choose other tables, or set restore_mode to %s or %s",
				render.QuoteListEntry(t.Name), SkipIfExists, Overwrite)
		}
		entry := TableProgress{Name: t.Name, State: Waiting}
		if exists && p.Mode == SkipIfExists {
			entry.State = Skipped
		}
		for _, shard := range t.Shards {
			entry.Keys += shard.Keys
		}
		p.Tables = append(p.Tables, entry)
	}
	return nil
}
