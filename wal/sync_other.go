//go:build !linux

package wal

import "os"

func fdatasync(f *os.File, _ uintptr) error { return f.Sync() }
