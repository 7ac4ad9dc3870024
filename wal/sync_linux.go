package wal

import (
	"os"
	"syscall"
)

// fdatasync writes only the metadata that is needed to read the content: the length if it has changed, but not the
// modification time.
func fdatasync(_ *os.File, fd uintptr) error { return syscall.Fdatasync(int(fd)) }
