package backup

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/kernel"
)

// ErrBusy is returned when another backup is running on this member.
var ErrBusy = errors.New("another backup is in progress on this member")

// The states of a backup and of its tables.
const (
	Running   = "running"
	Completed = "completed"
	Partial   = "partial"
	Failed    = "failed"
)

// Backups creates backups on one member, one at a time. It is safe for concurrent use.
type Backups struct {
	// Locations opens backup storage.
	Locations Locations
	// Version is the program version recorded in manifests.
	Version string
	// Logf logs messages for the operator.
	Logf func(format string, args ...any)

	mu       sync.Mutex
	progress Progress
	before   Progress // the previous backup's progress
}

// Progress describes a member's current or most recent backup.
type Progress struct {
	BackupID string `json:"backup_id"`
	Location string `json:"location"`
	// Status is Running, Completed, Partial or Failed. It is empty if no backup has run since the member started.
	Status     string     `json:"status"`
	Error      string     `json:"error,omitempty"`
	Started    time.Time  `json:"started"`
	Ended      *time.Time `json:"ended,omitempty"`
	TablesDone int        `json:"tables_done"`
	Tables     int        `json:"tables"`
	// Keys and Nodes count the items written so far. NodesTotal is the number of nodes in the store.
	Keys       uint64 `json:"keys_done"`
	Nodes      uint64 `json:"nodes_done"`
	NodesTotal uint64 `json:"nodes"`
}

// Progress returns the progress of the current or most recent backup.
func (b *Backups) Progress() Progress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.progress
}

// begin marks a backup as running. It returns ErrBusy if one is already running.
func (b *Backups) begin(r Request) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.progress.Status == Running {
		return ErrBusy
	}
	b.before = b.progress
	b.progress = Progress{BackupID: r.BackupID, Location: redacted(r.Location), Status: Running, Started: time.Now().UTC()}
	return nil
}

func (b *Backups) update(change func(p *Progress)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change(&b.progress)
}

// end records the result. If the request was rejected, it restores the previous backup's progress.
func (b *Backups) end(status string, err error) {
	now := time.Now().UTC()
	b.mu.Lock()
	defer b.mu.Unlock()
	var rejection *RequestError
	if errors.As(err, &rejection) {
		b.progress = b.before
		return
	}
	b.progress.Status = status
	b.progress.Ended = &now
	if err != nil {
		b.progress.Error = err.Error()
	}
}

// View returns the state to back up, which must include all writes acknowledged before the call.
type View func(context.Context) (*kernel.View, error)
