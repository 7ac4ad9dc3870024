package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"holdfast/wal/durable"
)

// removeTmp removes the temporary file left by an interrupted durable.ReplaceFile. The removal need not be durable,
// because the next start would repeat it.
func removeTmp(path string) error {
	err := durable.Remove(path + durable.TempSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove temporary file: %w", err)
	}
	return nil
}

// writeWithoutSync overwrites a file. After a power failure, its contents are undefined.
func writeWithoutSync(path string, data []byte) error {
	f, err := durable.Create(path, os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = durable.Writer{File: f}.Write(data)
	return errors.Join(err, f.Close())
}

// readBounded reads a whole file, but returns an error if it is larger than limit.
func readBounded(path string, limit int64) ([]byte, error) {
	fi, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if fi.Size() > limit {
		return nil, &CorruptionError{
			File:  path,
			Cause: fmt.Sprintf("file size %d exceeds the limit of %d bytes", fi.Size(), limit),
		}
	}
	return os.ReadFile(path)
}

const (
	dirMode  fs.FileMode = 0o700
	fileMode fs.FileMode = 0o600
)

// fileBufferBytes is the size of the buffer for reading or writing a whole file.
const fileBufferBytes = 128 << 10
