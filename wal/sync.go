package wal

import (
	"errors"
	"os"
	"syscall"
)

// syncData makes a file's contents durable. Only fdatasync is platform-specific, so the simulator exercises the same
// error handling as the daemon.
func syncData(f *os.File) error {
	c, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = c.Control(func(fd uintptr) {
		for {
			failed = fdatasync(f, fd)
			if !errors.Is(failed, syscall.EINTR) {
				return
			}
		}
	})
	if err == nil && failed != nil {
		err = &os.PathError{Op: "fdatasync", Path: f.Name(), Err: failed}
	}
	return err
}
