//go:build unix

package limits

import "syscall"

// rlimitFiles returns the open file limit, which the Go runtime raises to the hard limit at startup.
func rlimitFiles() uint64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return unknown
	}
	return uint64(limit.Cur) // RLIM_INFINITY needs no special case, because it is the largest value
}
