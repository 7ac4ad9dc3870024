package tables

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/node/backup"
)

// source is a backup that is open for reading.
type source struct {
	backup.Storage
	manifest *Manifest
}

// openSource opens a backup and reads its manifest.
func openSource(ctx context.Context, l *backup.Locations, location, id string) (*source, error) {
	if err := checkID(id); err != nil {
		return nil, err
	}
	storage, err := l.Open(ctx, location, "")
	if err != nil {
		return nil, err
	}
	manifest, err := readManifest(ctx, storage, manifestName(id))
	if err == nil && manifest.BackupID != id {
		err = fmt.Errorf("%w: the manifest belongs to backup %.200q", errDamaged, manifest.BackupID)
	}
	switch {
	case err == nil:
		return &source{Storage: storage, manifest: manifest}, nil
	case errors.Is(err, fs.ErrNotExist):
		err = backup.Reject("backup %q not found in %s; list the available backups with: holdfast backup list --location %s",
			id, location, render.ShellWord(location))
	case errors.Is(err, errDamaged) || errors.Is(err, kernel.ErrNewerVersion):
		err = backup.Reject("%s: %v; choose another backup", manifestName(id), err)
	}
	return nil, errors.Join(err, storage.Close())
}

// tables returns the named tables, or all tables if names is empty.
func (s *source) tables(names []string) (tables []Table, err error) {
	if len(names) == 0 {
		return s.manifest.Tables, nil
	}
	missing := make(map[string]bool, len(names))
	for _, name := range names {
		missing[name] = true
	}
	for _, t := range s.manifest.Tables {
		if missing[t.Name] {
			delete(missing, t.Name)
			tables = append(tables, t)
		}
	}
	for _, name := range names {
		if missing[name] {
			return nil, backup.Reject(
				"table %.200q not found in backup %q; choose from %s, or omit the list to restore all tables",
				name, s.manifest.BackupID, s.describeTables())
		}
	}
	return tables, nil
}

// describeTables lists the first few tables of the backup for an error message.
func (s *source) describeTables() string {
	const shown = 10
	var names []string
	for i, t := range s.manifest.Tables {
		if i == shown {
			return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(s.manifest.Tables)-shown)
		}
		names = append(names, fmt.Sprintf("%.200q", t.Name))
	}
	return strings.Join(names, ", ")
}

// read reads and verifies an entire table, calling visit for each item in order. The error wraps errDamaged if the
// files are corrupt.
func (s *source) read(ctx context.Context, t Table, visit func(*kernel.TableItem) error) error {
	if len(t.Shards) == 0 || t.ShardCount != len(t.Shards) {
		return fmt.Errorf("table %s: %w: shards are missing from the manifest", render.QuoteListEntry(t.Name), errDamaged)
	}
	wantTable := t.table()
	var previous *kernel.TableItem
	if wantTable.name() != t.Name {
		return fmt.Errorf("table %s: %w: the manifest lists the directory of table %s",
			render.QuoteListEntry(t.Name), errDamaged, render.QuoteListEntry(wantTable.name()))
	}
	for i, shard := range t.Shards {
		if strings.ContainsAny(shard.File, `/\`) {
			return fmt.Errorf("table %s: %w: shard %d has an invalid name", render.QuoteListEntry(t.Name), errDamaged, i+1)
		}
		wantHeader := shardHeader{
			BackupID:    s.manifest.BackupID,
			Table:       t.Name,
			Directory:   t.Directory,
			Number:      i + 1,
			Index:       s.manifest.Index,
			ClusterTime: s.manifest.ClusterTime,
		}
		err := readShard(ctx, s, shard, wantHeader, func(item *kernel.TableItem) error {
			if err := s.checkItem(wantTable, previous, item); err != nil {
				return err
			}
			previous = item
			return visit(item)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", shard.File, err)
		}
	}
	return nil
}

// checkItem returns an error that wraps errDamaged unless item can follow previous, which is nil for the first item.
func (s *source) checkItem(t table, previous, item *kernel.TableItem) error {
	switch {
	case previous != nil && previous.Compare(item) >= 0:
		return fmt.Errorf("%w: the keys are out of order", errDamaged)
	case !item.InTable(string(t)):
		return fmt.Errorf("%w: found a key that belongs to another table", errDamaged)
	case item.Node != nil && item.Node.Modified > s.manifest.Index, item.Key != nil && item.Key.Mod > s.manifest.Revision:
		return fmt.Errorf("%w: found a key that is newer than the backup", errDamaged)
	}
	return nil
}

// restore replaces one table and returns its resulting state (Completed, Skipped or Failed), with the reason for a
// failure. It returns an error if the store neither accepted nor rejected the table.
func (s *source) restore(
	ctx context.Context, store Store, id string, t Table, job *RestoreProgress,
) (state, reason string, err error) {
	var readErr error
	err = store.Restore(ctx, id, func(stager *kernel.Stager) (kernel.Swap, error) {
		if err := stager.Revision(s.manifest.Revision); err != nil {
			return kernel.Swap{}, err
		}
		var stageErr error
		readErr = s.read(ctx, t, func(item *kernel.TableItem) error {
			if job.omits(item) {
				return nil
			}
			stageErr = stager.Item(item)
			return stageErr
		})
		if stageErr != nil {
			readErr = nil // it only repeats stageErr, and the backup is not at fault
			return kernel.Swap{}, stageErr
		}
		// Without a lineage, the backup is treated as another cluster's.
		origin, _ := kernel.ParseLineage(s.manifest.Lineage)
		return kernel.Swap{
			Table:         string(t.table()),
			Overwrite:     job.Mode == Overwrite,
			IncludeLeased: job.IncludeLeased,
			Index:         s.manifest.Index,
			Now:           s.manifest.ClusterTime,
			Origin:        origin,
			SavedAt:       s.manifest.Timestamp.UnixMicro(),
			Source:        fmt.Sprintf("from backup %.64q of %s", s.manifest.BackupID, s.manifest.Timestamp.UTC().Format(time.RFC3339)),
		}, readErr
	})

	var rejection *kernel.Error
	switch {
	case err == nil:
		return Completed, "", nil
	case ctx.Err() != nil:
		return "", "", err
	case readErr != nil:
		return Failed, fmt.Sprintf("read the backup: %v", readErr), nil
	case !errors.As(err, &rejection):
		return "", "", err
	case rejection.Code == kernel.CodeRestoreEnded, rejection.Code == kernel.CodeRestoreRunning:
		// These rejections concern the job, not this table.
		return "", "", err
	}
	tableExists := rejection.Code == kernel.CodeNodeExist && rejection.Cause == string(t.table())
	if tableExists && job.Mode == SkipIfExists {
		return Skipped, "", nil // the table was created after the restore began
	}
	return Failed, err.Error(), nil
}
