//go:build !unix

package datadir

import "io"

// lock is a no-op on platforms where each process has its own file system.
func lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

func isLocked(string) bool { return false }

func checkWritable(string) error { return nil }

func changeTime(string) int64 { return 0 }
