package backup

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/kernel"
)

// ErrBusy says that this member is making another backup.
var ErrBusy = errors.New("another backup is in progress on this member")

// The states of a backup and of its tables.
const (
	Running   = "running"
	Completed = "completed"
	Partial   = "partial"
	Failed    = "failed"
)

// Backups makes the backups of one member, one at a time. Its methods may be called from any goroutine.
type Backups struct {
	// Locations opens the places for backups.
	Locations Locations
	// Version is that of the program, for the manifests.
	Version string
	// Logf logs messages for the operator.
	Logf func(format string, args ...any)

	mu       sync.Mutex
	progress Progress
	before   Progress // of the previous backup
}

// Progress describes the backup that a member is making, or its last one.
type Progress struct {
	BackupID string `json:"backup_id"`
	Location string `json:"location"`
	// Status is Running until the backup has one of the other states. It is empty if there was no backup
	// since the start of the member.
	Status     string     `json:"status"`
	Error      string     `json:"error,omitempty"`
	Started    time.Time  `json:"started"`
	Ended      *time.Time `json:"ended,omitempty"`
	TablesDone int        `json:"tables_done"`
	Tables     int        `json:"tables"`
	// Keys and Nodes count what is written. NodesTotal is the number of nodes in the store.
	Keys       uint64 `json:"keys_done"`
	Nodes      uint64 `json:"nodes_done"`
	NodesTotal uint64 `json:"nodes"`
}

// Progress returns what the member is doing, or has done last.
func (b *Backups) Progress() Progress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.progress
}

// begin takes the place of the only backup.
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

// end notes the result. After a refusal the last backup is still the one before.
func (b *Backups) end(status string, err error) {
	now := time.Now().UTC()
	b.mu.Lock()
	defer b.mu.Unlock()
	var rejection *Refusal
	if errors.As(err, &rejection) {
		b.progress = b.before
		return
	}
	b.progress.Status, b.progress.Ended = status, &now
	if err != nil {
		b.progress.Error = err.Error()
	}
}

// View returns the state to back up: one that includes all writes that were acknowledged before the call.
type View func(context.Context) (*kernel.View, error)
