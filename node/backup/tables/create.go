package tables

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"sync"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/backup"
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

// Space limits the disk space of one backup.
type Space interface {
	// Writer wraps the writer of a file.
	Writer(file io.Writer) io.Writer
	// Release is called once the files are complete or removed.
	Release()
}

// Creator creates backups on one member, one at a time. It is safe for concurrent use.
type Creator struct {
	// Locations opens backup storage.
	Locations backup.Locations
	// Space returns the disk space for a backup in a local directory. earlier returns the size of the earlier backups,
	// which may be slow. If Space is nil, there is no limit.
	Space func(dir string, earlier func() int64) Space
	// Version is the program version recorded in manifests.
	Version string
	// Log receives warnings for the operator. It may be nil.
	Log *logs.Logger

	mu       sync.Mutex
	progress Progress
	previous Progress // the previous backup's progress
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
	// Keys counts the keys written so far, and Nodes also directories and leases. NodesTotal is their number in the
	// store.
	Keys       uint64 `json:"keys_done"`
	Nodes      uint64 `json:"nodes_done"`
	NodesTotal uint64 `json:"nodes"`
}

// Progress returns the progress of the current or most recent backup.
func (b *Creator) Progress() Progress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.progress
}

// begin marks a backup as running. It returns ErrBusy if one is already running.
func (b *Creator) begin(r Request) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.progress.Status == Running {
		return ErrBusy
	}
	b.previous = b.progress
	b.progress = Progress{BackupID: r.BackupID, Location: backup.Redacted(r.Location), Status: Running, Started: time.Now().UTC()}
	return nil
}

func (b *Creator) update(change func(p *Progress)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change(&b.progress)
}

// end records the result. If the request was rejected, it restores the previous backup's progress.
func (b *Creator) end(status string, err error) {
	now := time.Now().UTC()
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, ok := errors.AsType[*backup.RequestError](err); ok {
		b.progress = b.previous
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

// Request specifies a backup.
type Request struct {
	BackupID string `json:"backup_id"`
	Location string `json:"location"`
	// Tables lists the tables to include, or is nil for all tables. A restore rejects an empty list.
	Tables []string `json:"table_names"`
}

// Result is the outcome of a backup.
type Result struct {
	BackupID string `json:"backup_id"`
	// Index is the store index at which the backup was taken.
	Index  tree.Index    `json:"index"`
	Tables []TableResult `json:"tables"`
	// Status is Completed, or Partial if one of the named tables does not exist.
	Status string `json:"status"`
	// Warnings describe the data that the backup omits.
	Warnings []string `json:"warnings"`
	// OmitsKeys reports whether the store has keys outside the requested tables.
	OmitsKeys bool `json:"-"`
}

// omittedDataWarning is the warning included in every table backup and restore.
const omittedDataWarning = `a table backup contains only keys: it omits users, roles, tokens, secrets, cluster settings and whether authentication is enabled; "holdfast snapshot save" includes them`

// TableResult is the outcome for one table.
type TableResult struct {
	Name   string `json:"name"`
	Status string `json:"status"`
	Error  string `json:"error,omitempty"`
}

// Create creates a backup. On error no backup exists, and any files written are either removed or listed in the error.
// It returns a *RequestError for an invalid request, ErrBusy, or an error from the view or the storage. member, if not
// empty, must identify this member uniquely across clusters.
func (b *Creator) Create(ctx context.Context, member string, r Request, view View) (*Result, error) {
	if err := checkID(r.BackupID); err != nil {
		return nil, err
	}
	if err := b.begin(r); err != nil {
		return nil, err
	}
	result, err := b.create(ctx, member, r, view)
	if err = backup.WithCause(ctx, err); err != nil {
		b.end(Failed, err)
		b.Log.Warnf("backup %q to %.200s: %v", r.BackupID, backup.Redacted(r.Location), err)
		return nil, err
	}
	b.end(result.Status, nil)
	return result, nil
}

// create opens the location and writes the requested tables from one view of the state. If writing fails, it removes
// the files.
func (b *Creator) create(ctx context.Context, member string, r Request, view View) (_ *Result, err error) {
	now := time.Now().UTC()
	writer := rand.Text()
	s, err := b.Locations.Open(ctx, r.Location, writer)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if local, ok := s.(*backup.Directory); ok && b.Space != nil {
		space := b.Space(local.Path(), func() int64 { return backupBytes(ctx, local) })
		defer space.Release()
		s = limitedDirectory{Directory: local, space: space}
	}
	v, err := view(ctx)
	if err != nil {
		return nil, err
	}
	selected, err := selectTables(v, r.Tables)
	if err != nil {
		return nil, err
	}
	tables := selected.tables
	if len(tables) == 0 {
		return nil, backup.Reject("table_names: none of the specified tables exists; omit the list to back up all tables")
	}
	b.update(func(p *Progress) {
		p.Tables = len(tables)
		p.NodesTotal = uint64(v.Len() + v.V3.Keys.Len() + v.V3.Leases.Len())
	})
	w := &backupWriter{
		storage:  s,
		ctx:      ctx,
		view:     v,
		location: r.Location,
		log:      b.Log,
		attempt:  attempt{BackupID: r.BackupID, Writer: writer, Member: member, Started: now},
		manifest: Manifest{
			BackupID:        r.BackupID,
			Timestamp:       now.Truncate(time.Second),
			AntflyVersion:   antflyVersion,
			HoldfastVersion: b.Version,
			Format:          version,
			Index:           v.Index,
			Revision:        v.V3.Keys.Revision(),
			ClusterTime:     v.Clock.Now,
			AuthEnabled:     v.Access.Enabled,
			Lineage:         v.Lineage.String(),
		},
	}
	w.shards, err = newShardWriter(now.Truncate(time.Second), func(keys, nodes uint64) {
		b.update(func(p *Progress) {
			p.Keys += keys
			p.Nodes += nodes
		})
	})
	if err != nil {
		return nil, err
	}
	if err := w.write(tables, func() { b.update(func(p *Progress) { p.TablesDone++ }) }); err != nil {
		return nil, w.rollback(err)
	}
	return newResult(&w.manifest, selected), nil
}

// newResult returns the result of a backup that wrote the selected tables.
func newResult(m *Manifest, selected selection) *Result {
	result := &Result{
		BackupID:  m.BackupID,
		Index:     m.Index,
		Status:    Completed,
		Warnings:  []string{omittedDataWarning},
		OmitsKeys: selected.omitsKeys,
	}
	if selected.omitsKeys {
		result.Warnings = append(result.Warnings, "this backup omits the keys of the tables that were not specified")
	}
	if m.AuthEnabled {
		result.Warnings = append(result.Warnings,
			"authentication is enabled on this cluster, but a new cluster restored from this backup will be open to all clients")
	}
	for _, t := range selected.tables {
		result.Tables = append(result.Tables, TableResult{Name: t.name(), Status: Completed})
	}
	for _, name := range selected.missing {
		result.Status = Partial
		result.Tables = append(result.Tables, TableResult{Name: name, Status: Failed, Error: "table not found"})
	}
	return result
}
