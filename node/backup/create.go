package backup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"time"

	"holdfast/kernel"
)

// cleanupTimeout bounds the removal of files after a backup. A stalled storage request can take 30 seconds.
const cleanupTimeout = 2 * time.Minute

// Request specifies a backup.
type Request struct {
	BackupID string `json:"backup_id"`
	Location string `json:"location"`
	// Tables lists the tables to back up. If it is empty, all tables are included.
	Tables []string `json:"table_names"`
}

// Result is the outcome of a backup.
type Result struct {
	BackupID string `json:"backup_id"`
	// Index is the store index at which the backup was taken.
	Index  kernel.StoreIndex `json:"index"`
	Tables []TableResult     `json:"tables"`
	// Status is Completed, or Partial if one of the named tables does not exist.
	Status string `json:"status"`
	// Warnings describe the data that the backup omits.
	Warnings []string `json:"warnings"`
}

// omitted is the warning included in every table backup and restore.
const omitted = `a table backup contains only keys: it omits users, roles, tokens, secrets, cluster settings and whether authentication is enabled; "holdfast snapshot save" includes them`

// TableResult is the outcome for one table.
type TableResult struct {
	Name   string `json:"name"`
	Status string `json:"status"`
	Error  string `json:"error,omitempty"`
}

// Create creates a backup. On error no backup exists, and any files written are either removed or listed in the error.
// It returns a *RequestError for an invalid request, ErrBusy, or an error from the view or the storage. member, if not
// empty, must identify this member uniquely across clusters.
func (b *Backups) Create(ctx context.Context, member string, r Request, view View) (*Result, error) {
	if err := checkID(r.BackupID); err != nil {
		return nil, err
	}
	if err := b.begin(r); err != nil {
		return nil, err
	}
	result, err := b.create(ctx, member, r, view)
	if err != nil {
		b.end(Failed, err)
		b.Logf("backup %q to %.200s: %v", r.BackupID, redacted(r.Location), err)
		return nil, err
	}
	b.end(result.Status, nil)
	return result, nil
}

func (b *Backups) create(ctx context.Context, member string, r Request, view View) (_ *Result, err error) {
	now := time.Now().UTC()
	writer := rand.Text()
	s, err := b.Locations.open(ctx, r.Location, writer)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	v, err := view(ctx)
	if err != nil {
		return nil, err
	}
	tables, missing, err := listTables(v, r.Tables)
	if err != nil {
		return nil, err
	}
	if len(tables) == 0 {
		return nil, reject("table_names: none of the specified tables exists; omit the list to back up all tables")
	}
	b.update(func(p *Progress) {
		p.Tables = len(tables)
		p.NodesTotal = uint64(v.Len())
	})
	w := &creation{
		Storage: s, ctx: ctx, view: v, location: r.Location, logf: b.Logf,
		attempt: attempt{BackupID: r.BackupID, Writer: writer, Member: member, Started: now},
		manifest: Manifest{
			BackupID:        r.BackupID,
			Timestamp:       now.Truncate(time.Second),
			AntflyVersion:   antflyVersion,
			HoldfastVersion: b.Version,
			Format:          version,
			Index:           v.Index,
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
		return nil, w.undo(err)
	}
	result := newResult(&w.manifest, tables, missing)
	if n := v.V3.Keys.Len(); n > 0 {
		result.Warnings = append(result.Warnings,
			fmt.Sprintf(`a table backup covers only v2 directories, so it omits the %d v3 keys; "holdfast snapshot save" includes them`,
				n))
	}
	return result, nil
}

func newResult(m *Manifest, tables []table, missing []string) *Result {
	result := &Result{BackupID: m.BackupID, Index: m.Index, Status: Completed, Warnings: []string{omitted}}
	if m.AuthEnabled {
		result.Warnings = append(result.Warnings,
			"authentication is enabled on this cluster, but a new cluster restored from this backup will be open to all clients")
	}
	for _, t := range tables {
		result.Tables = append(result.Tables, TableResult{Name: t.name, Status: Completed})
	}
	for _, name := range missing {
		result.Status = Partial
		result.Tables = append(result.Tables, TableResult{Name: name, Status: Failed, Error: "table not found"})
	}
	return result
}

// creation writes the files of one backup.
type creation struct {
	Storage
	attempt
	ctx      context.Context
	view     *kernel.View
	location string
	shards   *shardWriter
	manifest Manifest
	created  []string
	unsure   string // a file whose creation failed but that may exist anyway
	logf     func(format string, args ...any)
}

// write writes all files of the backup. It first checks for name collisions in order to fail early.
func (w *creation) write(tables []table, done func()) error {
	if err := w.checkNew(); err != nil {
		return err
	}
	if err := w.begin(); err != nil {
		return err
	}
	var names []string
	for _, t := range tables {
		names = append(names, metadataName(t.name, w.part()), shardName(1, t.name, w.part()))
	}
	for _, name := range names {
		if taken, err := exists(w.ctx, w, name); err != nil {
			return err
		} else if taken {
			return w.taken(name)
		}
	}
	for _, t := range tables {
		if err := w.table(t); err != nil {
			return err
		}
		done()
	}
	var err error
	if w.manifest.SHA256, err = w.manifest.sum(); err != nil {
		return err
	}
	if err := w.complete(); err != nil {
		return err
	}
	w.tidy(w.Writer)
	return nil
}

// complete creates the manifest. After a storage error it checks whether the manifest exists anyway, because the files
// of a complete backup must not be removed.
func (w *creation) complete() error {
	name := manifestName(w.BackupID)
	failed := w.json(name, &w.manifest)
	if failed == nil || errors.Is(failed, fs.ErrExist) {
		return failed
	}
	w.unsure = ""
	ctx, cancel := w.cleanup()
	defer cancel()
	m, err := readManifest(ctx, w, name)
	switch {
	case err == nil && m.SHA256 == w.manifest.SHA256:
		return nil
	case err == nil || errors.Is(err, fs.ErrNotExist):
		return failed
	}
	w.created = nil
	return fmt.Errorf("%w; cannot determine whether the backup is complete: %w", failed, err)
}

// checkNew returns an error if the backup already exists. In that case it also removes leftover attempts, because the
// member that completed the backup may have been killed before cleaning up.
func (w *creation) checkNew() error {
	name := manifestName(w.BackupID)
	m, err := readManifest(w.ctx, w, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, errDamaged) || errors.Is(err, kernel.ErrNewerVersion):
		return w.taken(name)
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	}
	if len(m.Tables) > 0 && len(m.Tables[0].Shards) > 0 {
		if writer, err := writerOf(w.ctx, w, m.Tables[0].Shards[0].File); err == nil && writer != "" {
			w.tidy(writer)
		}
	}
	return w.taken(name)
}

// tidy removes leftover attempts after writer has completed the backup.
func (w *creation) tidy(writer string) {
	ctx, cancel := w.cleanup()
	defer cancel()
	if err := tidy(ctx, w, w.BackupID, writer); err != nil {
		w.logf("backup %q is complete, but files from earlier attempts could not be removed from %.200s: %v",
			w.BackupID, w.location, err)
	}
}

// cleanup returns a context for removing files. It expires after cleanupTimeout, but is not canceled when the client
// disconnects.
func (w *creation) cleanup() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(w.ctx), cleanupTimeout)
}

func (w *creation) taken(name string) error {
	return &RequestError{
		Message: fmt.Sprintf(
			"%s already exists in %s, and backup files are never overwritten; choose another backup_id or location",
			name, w.location),
		cause: fs.ErrExist,
	}
}

// create creates a file and records it for undo.
func (w *creation) create(name string, write func(io.Writer) error) error {
	err := w.Create(w.ctx, name, write)
	switch {
	case errors.Is(err, fs.ErrExist):
		return w.taken(name)
	case err != nil:
		w.unsure = name
		return fmt.Errorf("%s: %w", name, err)
	}
	w.created = append(w.created, name)
	return nil
}

// json creates a file that contains v encoded as JSON.
func (w *creation) json(name string, v any) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.create(name, func(to io.Writer) error {
		_, err := to.Write(append(content, '\n'))
		return err
	})
}

// table writes a table and adds it to the manifest.
func (w *creation) table(t table) error {
	next, stop := iter.Pull(t.nodes(w.view))
	defer stop()
	n, _ := next()
	metadataFile := metadataName(t.name, w.part())
	about := about{
		BackupID:    w.BackupID,
		Table:       t.name,
		Index:       w.manifest.Index,
		ClusterTime: w.manifest.ClusterTime,
		Writer:      w.Writer,
	}
	if t.dir != "" {
		about.Directory = []byte(t.dir[1:])
	}
	entry := Table{
		Name:           t.name,
		Directory:      about.Directory,
		BackupLocation: below(w.location, metadataFile),
		Status:         Completed,
	}
	metadata := TableMetadata{Name: t.name, Indexes: map[string]any{}, Writer: w.Writer}
	for first := true; first || n != nil; first = false {
		about.Number++
		name := shardName(about.Number, t.name, w.part())
		start := pathOf(n)
		var s Shard
		if err := w.create(name, func(to io.Writer) (err error) {
			s, n, err = w.shards.write(to, about, n, next)
			return err
		}); err != nil {
			return err
		}
		s.File = name
		entry.Shards = append(entry.Shards, s)
		metadata.Shards = append(metadata.Shards, ShardRange{File: name, ByteRange: [2][]byte{start, pathOf(n)}})
	}
	entry.ShardCount = len(entry.Shards)
	w.manifest.Tables = append(w.manifest.Tables, entry)
	return w.json(metadataFile, &metadata)
}

func pathOf(n *kernel.Node) []byte {
	if n == nil {
		return []byte{}
	}
	return []byte(n.Path)
}

// undo removes the files written so far and returns err, annotated with any that could not be removed. In that case it
// keeps the attempt file, so that the next attempt can find them.
func (w *creation) undo(err error) error {
	ctx, cancel := w.cleanup()
	defer cancel()
	left := false
	if w.unsure != "" {
		switch writer, failed := writerOf(ctx, w, w.unsure); {
		case failed == nil && writer == w.Writer:
			w.created = append(w.created, w.unsure)
		case failed != nil && !errors.Is(failed, fs.ErrNotExist) && !errors.Is(failed, errDamaged):
			left = true
			err = fmt.Errorf("%w; cannot determine whether %s was written: %w", err, w.unsure, failed)
		}
	}
	for i, name := range slices.Backward(w.created) {
		if i == 0 && left {
			break
		}
		if failed := w.Remove(ctx, name); failed != nil && !errors.Is(failed, fs.ErrNotExist) {
			left = true
			err = fmt.Errorf("%w; %s was written and cannot be removed: %w", err, name, failed)
		}
	}
	return err
}
