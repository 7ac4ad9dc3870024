package backup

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
)

const (
	// maxAttempts is how many attempts at one backup may be broken off in a location, before the next one is
	// refused.
	maxAttempts = 9
)

// attempt is the first file that a backup writes, and the last one that it removes. So the files of a member
// that was killed are known.
//
// Nobody can know whether another member is dead or slow. So a backup is repeated under the next free number,
// which is a part of its files' names. Attempts share only the manifest, and only one of them can create it.
// From then on the others cannot be completed, and what they have written is removed.
type attempt struct {
	BackupID string `json:"backup_id"`
	// Writer is random, and in all files of the attempt: files of other backups can have the same names.
	Writer string `json:"writer"`
	// Member is that of Create.
	Member  string    `json:"member"`
	Started time.Time `json:"started"`

	number int // from 1 on
}

func attemptName(id string, number int) string {
	return url.PathEscape(id) + "-attempt-" + strconv.Itoa(number) + ".json"
}

// part returns what stands for the id in the names of the attempt's files. No id has a comma there. Without it, the
// metadata of a table could have the name of a manifest.
func (a *attempt) part() string {
	id := url.PathEscape(a.BackupID)
	if a.number == 1 && !strings.HasSuffix("-"+id+metadataSuffix, manifestSuffix) {
		return id
	}
	return id + "," + strconv.Itoa(a.number)
}

// readAttempt returns nil if there is no attempt with this number.
func readAttempt(ctx context.Context, s Storage, id string, number int) (*attempt, error) {
	content, err := readSmall(ctx, s, attemptName(id, number))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	a := &attempt{number: number}
	if err == nil && (json.Unmarshal(content, a) != nil || a.BackupID != id || a.Writer == "" || strings.ContainsAny(a.Writer, `/\`)) {
		err = errDamaged
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", attemptName(id, number), err)
	}
	return a, nil
}

// begin writes the first file of the backup. An earlier process of this member is dead. So what it has written is
// removed before this backup needs the space.
func (w *creation) begin() error {
	for w.number = 1; w.number <= maxAttempts; w.number++ {
		old, err := readAttempt(w.ctx, w, w.BackupID, w.number)
		switch {
		case err != nil:
		case old == nil:
			if err = w.json(attemptName(w.BackupID, w.number), &w.attempt); !errors.Is(err, fs.ErrExist) {
				return err
			}
		case old.Member == w.Member && w.Member != "":
			err = old.discard(w.ctx, w)
		}
		if err != nil && !errors.Is(err, errDamaged) && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return reject("backup %q: %d previous attempts were interrupted; delete the files in %s whose names contain the backup ID, or choose another backup_id",
		w.BackupID, maxAttempts, w.location)
}

// discard removes what an attempt has written that can no longer be completed, except its first file: a service
// may still complete the last request of a dead member.
func (a *attempt) discard(ctx context.Context, s Storage) error {
	// Only a directory has this file.
	if err := s.Remove(ctx, temporaryName(a.Writer)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, suffix := range []string{shardSuffix, metadataSuffix} {
		files, err := s.Find(ctx, "-"+a.part()+suffix, false)
		if err != nil {
			return err
		}
		for _, f := range files {
			name := f.Name
			writer, err := writerOf(ctx, s, name)
			if err == nil && writer == a.Writer {
				err = s.Remove(ctx, name)
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errDamaged) {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

// tidy removes all attempts at a backup that is complete, and their files, except those of its writer.
func tidy(ctx context.Context, s Storage, id, writer string) error {
	for number := 1; number <= maxAttempts; number++ {
		a, err := readAttempt(ctx, s, id, number)
		if err == nil && a != nil && a.Writer != writer {
			err = a.discard(ctx, s)
		}
		if err == nil && a != nil {
			err = s.Remove(ctx, attemptName(id, number))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// writerOf returns the writer of a shard, or of a table's metadata.
func writerOf(ctx context.Context, s Storage, name string) (string, error) {
	if strings.HasSuffix(name, metadataSuffix) {
		content, err := readSmall(ctx, s, name)
		if err != nil {
			return "", err
		}
		var m TableMetadata
		if err := json.Unmarshal(content, &m); err != nil {
			return "", fmt.Errorf("%w: %w", errDamaged, err)
		}
		return m.Writer, nil
	}
	var a about
	err := openShard(ctx, s, name, func(r *shardReader, _ *countedHash) (err error) {
		a, err = r.about()
		return err
	})
	return a.Writer, err
}
