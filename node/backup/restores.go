package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
)

// ErrRestoring says that a restore is under way, here or at another member.
var ErrRestoring = errors.New("another restore is in progress")

// ErrNoResult means that Cancel ended the restore, but could not read its result.
var ErrNoResult = errors.New("the restore was canceled, but its result could not be read")

// canceled is the error of the tables that a canceled restore did not reach.
const canceled = "the restore was cancelled"

// The states of a table that is restored, besides Completed and Failed.
const (
	Waiting = "waiting"
	Copying = "copying"
	Skipped = "skipped"
)

// Restores restores the backups of a cluster, one at a time. What is done and what remains is in the
// replicated state: see [kernel.RestoreJob]. Its methods may be called from any goroutine.
type Restores struct {
	// Locations opens the places of backups.
	Locations Locations
	// MaxBytes is how much may be restored at once, before compression. 0 stands for no limit.
	MaxBytes uint64
	// Logf logs messages for the operator.
	Logf func(format string, args ...any)

	checking sync.Mutex // held while a backup is checked
}

// Store is the store that is restored.
type Store interface {
	// ID returns the id of this member.
	ID() uint64
	// View returns a state with all acknowledged writes.
	View(context.Context) (*kernel.View, error)
	// Restore replaces a table on all members: see replica.Restore.
	Restore(ctx context.Context, id string, stage func(*kernel.Stager) (kernel.Swap, error)) error
	// RestoreStep makes a step of a job. The error is a [kernel.Error] if the state machine refuses it.
	RestoreStep(context.Context, kernel.Command) error
}

// RestoreProgress describes a restore.
type RestoreProgress struct {
	JobID string `json:"job_id"` // differs from that of each earlier restore
	// Revision counts the steps of all restores. It tells a later restore from an earlier one.
	Revision uint64 `json:"revision,omitempty"`
	BackupID string `json:"backup_id"`
	Location string `json:"location"`
	Mode     string `json:"restore_mode"`
	// Member is the id of the member that carries the restore out, in hexadecimal.
	Member string `json:"member"`
	// Status is Running until the restore is Completed, Partial or Failed.
	Status  string          `json:"status"`
	Started time.Time       `json:"started"`
	Ended   *time.Time      `json:"ended,omitempty"`
	Tables  []TableProgress `json:"tables"`
	// Warnings state what the restore omits.
	Warnings []string `json:"warnings,omitempty"`
}

// TableProgress describes a table of a restore.
type TableProgress struct {
	Name     string `json:"name"`
	State    string `json:"state"`
	Error    string `json:"error,omitempty"`
	KeysDone uint64 `json:"keys_done"`
	Keys     uint64 `json:"keys"`
}

// step is the JSON of a step's text. The first step of a job has Begun, the last one Ended.
type step struct {
	Begun *RestoreProgress `json:"begun,omitempty"`
	// Table is the number of a table that is done, State and Error are its result.
	Table int        `json:"table,omitempty"`
	State string     `json:"state,omitempty"`
	Error string     `json:"error,omitempty"`
	Ended *time.Time `json:"ended,omitempty"`
}

// LastRestore returns the last restore of a cluster, which may be under way, or nil.
func LastRestore(v *kernel.View) *RestoreProgress {
	if v == nil {
		return nil
	}
	p, err := progressOf(v)
	if err != nil || p == nil {
		return nil
	}
	if i := p.next(); p.Status == Running && i < len(p.Tables) && v.Job.IsTable(v.Restoring.ID, i) {
		t := &p.Tables[i]
		t.State, t.KeysDone = Copying, min(uint64(v.Restoring.Nodes), t.Keys) // some nodes are directories
	}
	return p
}

// progressOf reads the text of the job in v.
func progressOf(v *kernel.View) (p *RestoreProgress, err error) {
	job := v.Job
	if job == nil {
		return nil, nil
	}
	var end step
	for steps := json.NewDecoder(strings.NewReader(job.Text)); steps.More(); {
		var s step
		if err := steps.Decode(&s); err != nil {
			return nil, fmt.Errorf("decode restore progress: %w", err)
		}
		switch {
		case s.Begun != nil:
			p = s.Begun
		case p == nil || s.Table < 0 || s.Table >= len(p.Tables):
			return nil, errors.New("the restore progress record was written by a different version")
		case s.Ended != nil:
			end = s
		default:
			p.Tables[s.Table].end(s.State, s.Error)
		}
	}
	if p == nil {
		return nil, errors.New("the restore progress record is empty")
	}
	if job.Ended {
		if end.Ended == nil { // the text had no space for the last step
			end = step{Ended: &p.Started, Error: canceled}
		}
		p.noteSwap(v) // a cancellation can come between a swap and its step
		p.end(*end.Ended, end.Error)
	}
	p.JobID, p.Revision, p.Member = job.ID, job.Revision, strconv.FormatUint(job.Member, 16)
	return p, nil
}

// noteSwap marks the next table as completed if v shows its swap, whose step is still missing. It reports whether it did.
func (p *RestoreProgress) noteSwap(v *kernel.View) bool {
	i := p.next()
	swapped := i < len(p.Tables) && v.Job.IsTable(v.Restored, i)
	if swapped {
		p.Tables[i].end(Completed, "")
	}
	return swapped
}

// next returns the number of the first table that is not done, or that of all tables.
func (p *RestoreProgress) next() int {
	for i := range p.Tables {
		if p.Tables[i].State == Waiting {
			return i
		}
	}
	return len(p.Tables)
}

func (t *TableProgress) end(state, failure string) {
	if t.State, t.Error = state, failure; state == Completed {
		t.KeysDone = t.Keys
	}
}

// end notes the end of the restore. Tables that still wait have failed for the given reason.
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
