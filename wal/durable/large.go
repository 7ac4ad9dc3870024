package durable

import (
	"errors"
	"os"
	"syscall"
)

// stepBytes is how much of a large file is written or freed between two syncs. A sync of any other file on the file
// system, such as the log, may have to wait for all of that work.
const stepBytes = 8 << 20

// LargeWriter writes a file that may be large. It syncs every few megabytes, so that it never delays other syncs for long.
type LargeWriter struct {
	File *os.File

	unsynced int64
	syncErr  error
}

// Write implements [io.Writer].
func (w *LargeWriter) Write(b []byte) (int, error) {
	n, err := Writer{File: w.File}.Write(b)
	w.unsynced += int64(n)
	if err == nil && w.unsynced >= stepBytes {
		err = w.Sync()
	}
	return n, err
}

// Sync makes the written data durable. After a failure it keeps failing, because another sync would not write the pages
// that were lost.
func (w *LargeWriter) Sync() error {
	if w.syncErr == nil {
		w.syncErr = Sync(w.File)
	}
	w.unsynced = 0
	return w.syncErr
}

// Shrink frees most of a file that is about to be removed, a few megabytes at a time. Removing a large file in one step
// delays other syncs by about 200 ms per gigabyte. A file that has other hard links is left unchanged.
func Shrink(path string) (err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	isOnlyLink := ok && stat.Nlink == 1
	if info.Size() <= stepBytes || !info.Mode().IsRegular() || !isOnlyLink {
		return nil
	}

	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for size := info.Size() - stepBytes; size > 0; size -= stepBytes {
		if err := errors.Join(Truncate(f, size), Sync(f)); err != nil {
			return err
		}
	}
	return nil
}
