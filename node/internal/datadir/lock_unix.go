//go:build unix

package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"holdfast/wal/durable"

	"golang.org/x/sys/unix"
)

// lock acquires an exclusive lock on the data directory. The operating system releases it when the process exits. The
// PID in the file is informational.
func lock(dir string) (io.Closer, error) {
	path := filepath.Join(dir, lockFile)
	f, err := durable.Create(path, os.O_RDWR)
	if err != nil {
		return nil, fmt.Errorf("lock: %w; set --data-dir to a directory that is writable by this user", err)
	}

	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		ownerPID := make([]byte, 32)
		n, _ := f.ReadAt(ownerPID, 0) // only for the message
		_ = f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf(
				"data directory: %s: %w by the process with pid %s; stop that process, or use a different --data-dir",
				dir, ErrInUse, strings.TrimSpace(string(ownerPID[:n])))
		}
		return nil, fmt.Errorf("lock: %s: %w; set --data-dir to a directory on a local disk", path, err)
	}

	pid := fmt.Appendf(nil, "%d\n", os.Getpid())
	truncateErr := f.Truncate(0)
	writeErr := durable.WriteAt(f, pid, 0)
	if err := errors.Join(truncateErr, writeErr); err != nil {
		err = fmt.Errorf("lock: %s: %w; check that the disk is writable and has free space", path, err)
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// isLocked reports whether a process has locked the data directory.
func isLocked(dir string) bool {
	f, err := os.Open(filepath.Join(dir, lockFile))
	if err != nil {
		return false
	}
	defer f.Close() // releases the lock
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// checkWritable returns an error if the current user cannot create files in dir.
func checkWritable(dir string) error { return unix.Access(dir, unix.W_OK|unix.X_OK) }

// changeTime returns the time in Unix nanoseconds at which a file was last written or renamed, or 0 if it is unknown.
// Unlike the modification time, it is not preserved by a copy.
func changeTime(path string) int64 {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return 0
	}
	return stat.Ctim.Nano()
}
