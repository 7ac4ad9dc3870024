package snapshotfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/node/backup/archive"
	"holdfast/node/backup/replay"
)

// KeyFileError is an error of the key file itself.
type KeyFileError struct{ error }

// ErrPlaintextInBucket is the error of an unencrypted file in a bucket that is not named like a scheduled snapshot.
var ErrPlaintextInBucket = errors.New(string(replay.ErrNotEncrypted))

// ReadKeys reads a key file. The result is zero if name is empty, and the error is a KeyFileError.
func ReadKeys(name string) (replay.Keys, error) {
	if name == "" {
		return replay.Keys{}, nil
	}
	keys, err := replay.ReadKeys(name)
	if err != nil {
		return keys, KeyFileError{error: err}
	}
	return keys, nil
}

// OpenVerified is like openDecrypted, but also checks that a file that is named like a scheduled snapshot holds that snapshot.
func (o *Opener) OpenVerified(ctx context.Context, name string) (*os.File, error) {
	file, err := o.openDecrypted(ctx, name)
	named, isScheduled := replay.ParseSnapshot(path.Base(name))
	if err != nil || !isScheduled {
		return file, err
	}
	if err := named.Verify(io.NewSectionReader(file, 0, math.MaxInt64)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// openDecrypted is like openSeekable, but decrypts an encrypted snapshot to an unlinked temporary file. With a key, a file must
// be encrypted if it is in a bucket or is named like a scheduled snapshot. Other files need not be, because "snapshot save" does
// not encrypt local files.
func (o *Opener) openDecrypted(ctx context.Context, name string) (*os.File, error) {
	keys, err := ReadKeys(o.KeyFile)
	if err != nil {
		return nil, err
	}
	file, err := o.openSeekable(ctx, name)
	if err != nil {
		return nil, err
	}
	start := make([]byte, len(archive.EncryptedPrefix))
	_, _ = file.ReadAt(start, 0) // an error recurs at the next read
	_, isScheduled := replay.ParseSnapshot(path.Base(name))
	location, _ := bucket.ParseLocation(name) // the file has been opened
	hasKey := o.KeyFile != ""
	switch {
	case string(start) == archive.EncryptedPrefix || hasKey && isScheduled: // Decrypt distinguishes plaintext from damage
	case !hasKey:
		return file, nil
	case location.Bucket != "": // a forged file could have a name that only resembles a scheduled snapshot's
		return nil, errors.Join(ErrPlaintextInBucket, file.Close())
	default:
		o.Note("This file is not encrypted, so the key does not confirm its origin.")
		return file, nil
	}
	defer file.Close()
	plain, err := keys.Decrypt(ctx, file)
	if err != nil {
		return nil, err
	}
	if !isScheduled && location.Bucket != "" {
		o.Warn("members do not use names like %q, so this file may be a copy of any snapshot that has the same key",
			path.Base(name))
	}
	decrypted, err := CopyToTemporary(plain)
	if errors.As(err, new(*fs.PathError)) {
		// Do not wrap, because callers strip the context from a PathError.
		return nil, fmt.Errorf("decrypt to %s: %v", os.TempDir(), StripPath(err))
	}
	return decrypted, err
}
