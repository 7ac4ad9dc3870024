package tables

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/stablejson"
	"holdfast/node/backup"
)

// maxAttempts is the number of interrupted attempts after which a backup ID is rejected at a location.
const maxAttempts = 9

// attempt is a marker file that a backup writes first and removes last. It identifies the files left by a member that
// was killed.
//
// A dead member cannot be distinguished from a slow one, so each retry uses the next free attempt number in its file
// names. Attempts share only the manifest, which exactly one of them can create. The other attempts then cannot
// complete, and their files are removed.
type attempt struct {
	BackupID string `json:"backup_id"`
	// Writer is a random ID stored in every file of the attempt, because file names can collide between backups.
	Writer string `json:"writer"`
	// Member identifies the member that made the attempt. It may be empty; see Creator.Create.
	Member  string    `json:"member"`
	Started time.Time `json:"started"`

	number int // starts at 1
}

func attemptName(id string, number int) string {
	return url.PathEscape(id) + "-attempt-" + strconv.Itoa(number) + ".json"
}

// fileID returns the backup ID as it appears in the attempt's file names. It appends a comma and the attempt number for
// a retry, or if a table's metadata file would otherwise be named like a manifest. An escaped ID never contains a
// comma.
func (a *attempt) fileID() string {
	id := url.PathEscape(a.BackupID)
	if a.number == 1 && !strings.HasSuffix("-"+id+metadataSuffix, manifestSuffix) {
		return id
	}
	return id + "," + strconv.Itoa(a.number)
}

// readAttempt reads the attempt file with the given number. It returns nil if the file does not exist.
func readAttempt(ctx context.Context, storage backup.Storage, id string, number int) (*attempt, error) {
	content, err := readMetadataFile(ctx, storage, attemptName(id, number))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", attemptName(id, number), err)
	}
	found := &attempt{number: number}
	err = json.Unmarshal(content, found)
	validWriter := found.Writer != "" && !strings.ContainsAny(found.Writer, `/\`)
	if err != nil || found.BackupID != id || !validWriter {
		return nil, fmt.Errorf("%s: %w", attemptName(id, number), errDamaged)
	}
	return found, nil
}

// discard removes the files of an attempt that can no longer complete. It keeps the attempt file, because the storage
// service may still complete a dead member's last request.
func (a *attempt) discard(ctx context.Context, storage backup.Storage) error {
	// Only directory storage creates this file.
	if err := storage.Remove(ctx, backup.TemporaryName(a.Writer)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, suffix := range []string{ShardSuffix, metadataSuffix} {
		files, err := backup.FindAll(ctx, storage, "-"+a.fileID()+suffix, false /* recursive */)
		if err != nil {
			return err
		}
		for _, f := range files {
			name := f.Name
			writer, err := writerOf(ctx, storage, name)
			if err == nil && writer == a.Writer {
				err = storage.Remove(ctx, name)
			}
			if err != nil && !isMissingOrDamaged(err) {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

// remove removes the attempt file. It first discards the data files, unless the attempt was made by keepWriter.
func (a *attempt) remove(ctx context.Context, s backup.Storage, keepWriter string) error {
	if a.Writer != keepWriter {
		if err := a.discard(ctx, s); err != nil {
			return err
		}
	}
	return s.Remove(ctx, attemptName(a.BackupID, a.number))
}

// removeAttempts removes all attempt files of a completed backup, and the data files of every attempt except writer's.
func removeAttempts(ctx context.Context, s backup.Storage, id, writer string) error {
	for number := 1; number <= maxAttempts; number++ {
		a, err := readAttempt(ctx, s, id, number)
		if a != nil {
			err = a.remove(ctx, s, writer)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// isMissingOrDamaged reports whether an error of writerOf means that the file belongs to no attempt.
func isMissingOrDamaged(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, errDamaged)
}

// writerOf returns the writer ID stored in a shard or table metadata file.
func writerOf(ctx context.Context, storage backup.Storage, name string) (string, error) {
	if strings.HasSuffix(name, metadataSuffix) {
		content, err := readMetadataFile(ctx, storage, name)
		if err != nil {
			return "", err
		}
		// The other fields of TableMetadata could need many times the file's size in memory.
		var metadata struct {
			Writer string `json:"writer"`
		}
		if err := stablejson.Unmarshal(content, &metadata); err != nil {
			return "", fmt.Errorf("%w: %.200v", errDamaged, err)
		}
		return metadata.Writer, nil
	}
	var header shardHeader
	err := openShard(ctx, storage, name, func(r *shardReader, _ *hashingStream) (err error) {
		header, err = r.readHeader()
		return err
	})
	return header.Writer, err
}
