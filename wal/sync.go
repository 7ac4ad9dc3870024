package wal

import (
	"errors"
	"os"
	"syscall"
)

// syncData makes a file's contents durable with fdatasync, or the platform's equivalent. It retries only if a signal
// interrupts the call: after any other error, a second sync could succeed although data was lost.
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
