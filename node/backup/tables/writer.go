package tables

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/backup"
)

// cleanupTimeout bounds the removal of files after a backup. A stalled storage request can take 30 seconds.
const cleanupTimeout = 2 * time.Minute

// backupWriter writes the files of one backup.
type backupWriter struct {
	storage      backup.Storage
	attempt      attempt
	ctx          context.Context
	view         *kernel.View
	location     string
	shards       *shardWriter
	manifest     Manifest
	created      []string
	maybeCreated string // a file whose creation failed but that may exist anyway
	log          *logs.Logger
}

// write writes all files of the backup. It first checks for name collisions in order to fail early.
func (w *backupWriter) write(tables []table, tableDone func()) error {
	if err := w.checkNew(); err != nil {
		return err
	}
	if err := w.claimAttempt(); err != nil {
		return err
	}
	if err := w.checkNamesFree(tables); err != nil {
		return err
	}

	for _, t := range tables {
		if err := w.writeTable(t); err != nil {
			return err
		}
		tableDone()
	}
	var err error
	if w.manifest.SHA256, err = w.manifest.checksum(); err != nil {
		return err
	}
	if err := w.writeManifest(); err != nil {
		return err
	}
	w.removeOtherAttempts(w.attempt.Writer)
	return nil
}

// checkNamesFree returns an error if the metadata file or the first shard of any table already exists.
func (w *backupWriter) checkNamesFree(tables []table) error {
	fileID := w.attempt.fileID()
	var names []string
	for _, t := range tables {
		names = append(names, metadataName(t.name(), fileID), shardName(1, t.name(), fileID))
	}
	for _, name := range names {
		taken, err := exists(w.ctx, w.storage, name)
		if err != nil {
			return err
		}
		if taken {
			return w.errExists(name)
		}
	}
	return nil
}

// writeManifest creates the manifest. After a storage error it checks whether the manifest exists anyway, because the
// files of a complete backup must not be removed.
func (w *backupWriter) writeManifest() error {
	name := manifestName(w.attempt.BackupID)
	createErr := w.createJSON(name, &w.manifest)
	if createErr == nil || errors.Is(createErr, fs.ErrExist) {
		return createErr
	}

	w.maybeCreated = "" // the manifest is examined here, so rollback need not do it
	ctx, cancel := w.cleanupContext()
	defer cancel()
	stored, err := readManifest(ctx, w.storage, name)
	switch {
	case err == nil && stored.SHA256 == w.manifest.SHA256:
		return nil
	case err == nil || errors.Is(err, fs.ErrNotExist):
		return createErr
	}
	w.created = nil // keep rollback from removing the files of a backup that may be complete
	return fmt.Errorf("%w; cannot determine whether the backup is complete: %w", createErr, err)
}

// checkNew returns an error if the backup already exists. In that case it also removes leftover attempts, because the
// member that completed the backup may have been killed before cleaning up.
func (w *backupWriter) checkNew() error {
	name := manifestName(w.attempt.BackupID)
	existing, err := readManifest(w.ctx, w.storage, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, errDamaged) || errors.Is(err, kernel.ErrNewerVersion):
		return w.errExists(name)
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	}
	// Any shard identifies the attempt that completed the backup, whose files must be kept.
	if len(existing.Tables) > 0 && len(existing.Tables[0].Shards) > 0 {
		if writer, err := writerOf(w.ctx, w.storage, existing.Tables[0].Shards[0].File); err == nil && writer != "" {
			w.removeOtherAttempts(writer)
		}
	}
	return w.errExists(name)
}

// removeOtherAttempts removes leftover attempts after writer has completed the backup.
func (w *backupWriter) removeOtherAttempts(writer string) {
	ctx, cancel := w.cleanupContext()
	defer cancel()
	if err := removeAttempts(ctx, w.storage, w.attempt.BackupID, writer); err != nil {
		w.log.Warnf("backup %q is complete, but files from earlier attempts could not be removed from %.200s: %v",
			w.attempt.BackupID, w.location, err)
	}
}

// cleanupContext returns a context for removing files. It expires after cleanupTimeout, but is not canceled when the
// client disconnects.
func (w *backupWriter) cleanupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(w.ctx), cleanupTimeout)
}

func (w *backupWriter) errExists(name string) error {
	return &backup.RequestError{
		Message: fmt.Sprintf(
			"%s already exists in %s, and backup files are never overwritten; choose another backup_id or location",
			name, w.location),
		Cause: fs.ErrExist,
	}
}

// create creates a file and records it for rollback.
func (w *backupWriter) create(name string, write func(io.Writer) error) error {
	err := w.storage.Create(w.ctx, name, write)
	switch {
	case errors.Is(err, fs.ErrExist):
		return w.errExists(name)
	case err != nil:
		w.maybeCreated = name
		return fmt.Errorf("%s: %w", name, err)
	}
	w.created = append(w.created, name)
	return nil
}

// createJSON creates a file that contains v encoded as JSON.
func (w *backupWriter) createJSON(name string, v any) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.create(name, func(to io.Writer) error {
		_, err := to.Write(append(content, '\n'))
		return err
	})
}

// writeTable writes a table and adds it to the manifest.
func (w *backupWriter) writeTable(t table) error {
	next, stop := iter.Pull(w.view.TableItems(string(t)))
	defer stop()
	nextItem, _ := next() // nil if the table is empty
	metadataFile := metadataName(t.name(), w.attempt.fileID())
	header := shardHeader{
		BackupID:    w.attempt.BackupID,
		Table:       t.name(),
		Directory:   t.directory(),
		Index:       w.manifest.Index,
		ClusterTime: w.manifest.ClusterTime,
		Writer:      w.attempt.Writer,
	}
	entry := Table{
		Name:           t.name(),
		Directory:      header.Directory,
		BackupLocation: joinLocation(w.location, metadataFile),
		Status:         Completed,
	}
	metadata := TableMetadata{Name: t.name(), Indexes: map[string]any{}, Writer: w.attempt.Writer}

	// Even an empty table has one shard.
	for first := true; first || nextItem != nil; first = false {
		header.Number++
		name := shardName(header.Number, t.name(), w.attempt.fileID())
		start := nameOf(nextItem)
		var shard Shard
		err := w.create(name, func(to io.Writer) (err error) {
			shard, nextItem, err = w.shards.write(to, header, nextItem, next)
			return err
		})
		if err != nil {
			return err
		}
		shard.File = name
		entry.Shards = append(entry.Shards, shard)
		metadata.Shards = append(metadata.Shards, ShardRange{File: name, ByteRange: [2][]byte{start, nameOf(nextItem)}})
	}
	entry.ShardCount = len(entry.Shards)
	w.manifest.Tables = append(w.manifest.Tables, entry)
	return w.createJSON(metadataFile, &metadata)
}

func nameOf(item *kernel.TableItem) []byte {
	if item == nil {
		return []byte{}
	}
	return []byte(item.Name())
}

// rollback removes the files written so far and returns err, annotated with any that could not be removed. In that case
// it keeps the attempt file, so that the next attempt can find them.
func (w *backupWriter) rollback(err error) error {
	ctx, cancel := w.cleanupContext()
	defer cancel()
	filesRemain := false
	// A failed Create may have left the file. Remove it only if this attempt wrote it.
	if w.maybeCreated != "" {
		writer, cleanupErr := writerOf(ctx, w.storage, w.maybeCreated)
		switch {
		case cleanupErr == nil && writer == w.attempt.Writer:
			w.created = append(w.created, w.maybeCreated)
		case cleanupErr != nil && !isMissingOrDamaged(cleanupErr):
			filesRemain = true
			err = fmt.Errorf("%w; cannot determine whether %s was written: %w", err, w.maybeCreated, cleanupErr)
		}
	}
	for i, name := range slices.Backward(w.created) {
		isAttemptFile := i == 0
		if isAttemptFile && filesRemain {
			break
		}
		if cleanupErr := w.storage.Remove(ctx, name); cleanupErr != nil && !errors.Is(cleanupErr, fs.ErrNotExist) {
			filesRemain = true
			err = fmt.Errorf("%w; %s was written and cannot be removed: %w", err, name, cleanupErr)
		}
	}
	return err
}

// claimAttempt creates the attempt file under the first free attempt number.
func (w *backupWriter) claimAttempt() error {
	for number := 1; number <= maxAttempts; number++ {
		free, err := w.checkAttemptNumber(number)
		if errors.Is(err, errDamaged) || errors.Is(err, fs.ErrExist) {
			continue // a damaged or conflicting file makes only this number unusable
		}
		if err != nil {
			return err
		}
		if !free {
			continue
		}
		w.attempt.number = number
		createErr := w.createJSON(attemptName(w.attempt.BackupID, number), &w.attempt)
		if errors.Is(createErr, fs.ErrExist) {
			continue // another member took the number first
		}
		return createErr
	}
	return backup.Reject("backup %q: %d previous attempts were interrupted; delete the files in %s whose names contain the backup ID, or choose another backup_id",
		w.attempt.BackupID, maxAttempts, w.location)
}

// checkAttemptNumber reports whether an attempt number is unused. If this member used it earlier, that attempt is no
// longer running, so its data files are removed to free disk space. The number then remains taken.
func (w *backupWriter) checkAttemptNumber(number int) (free bool, err error) {
	earlier, err := readAttempt(w.ctx, w.storage, w.attempt.BackupID, number)
	if err != nil {
		return false, err
	}
	if earlier == nil {
		return true, nil
	}
	if w.attempt.Member != "" && earlier.Member == w.attempt.Member {
		return false, earlier.discard(w.ctx, w.storage)
	}
	return false, nil
}
