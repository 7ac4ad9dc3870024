package wal

import (
	"errors"
	"os"
	"syscall"
)

// syncData makes a file's content durable. Only the system call differs between systems, so the simulator runs the same
// handling of errors as the daemon.
func syncData(f *os.File) error {
	c, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = c.Control(func(fd uintptr) {
		for {
			if failed = fdatasync(f, fd); !errors.Is(failed, syscall.EINTR) {
				return
			}
		}
	})
	if err == nil && failed != nil {
		err = &os.PathError{Op: "fdatasync", Path: f.Name(), Err: failed}
	}
	return err
}
