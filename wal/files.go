package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"holdfast/wal/durable"
)

// removeTmp removes the temporary file left by an interrupted durable.ReplaceFile, and reports whether it existed. The
// removal need not be durable, because the next start would repeat it.
func removeTmp(path string) (found bool, err error) {
	err = durable.Remove(path + durable.TempSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("remove temporary file: %w", err)
	}
	return err == nil, nil
}

// readBounded reads a whole file, but returns an error if it is larger than limit.
func readBounded(path string, limit int64) ([]byte, error) {
	fi, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if fi.Size() > limit {
		return nil, &CorruptionError{File: path, Cause: fmt.Sprintf("file size %d exceeds the limit of %d bytes", fi.Size(), limit)}
	}
	return os.ReadFile(path)
}

const (
	dirMode  fs.FileMode = 0o700
	fileMode fs.FileMode = 0o600
)
