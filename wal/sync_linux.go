package wal

import (
	"os"
	"syscall"
)

// fdatasync flushes the file's data and the metadata needed to read it, such as the length but not the modification
// time.
func fdatasync(_ *os.File, fd uintptr) error { return syscall.Fdatasync(int(fd)) }
