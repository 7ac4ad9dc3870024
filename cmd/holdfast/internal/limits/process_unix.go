//go:build unix

package limits

import (
	"os"
	"syscall"
)

// ReadProcess returns the resource limits of this process. The Go runtime raises the open file limit to the hard limit
// at startup.
func ReadProcess() Process {
	p := Process{Files: unknown, Memory: min(cgroupMemory(os.DirFS("/")), rlimitMemory())}
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		p.Files = uint64(limit.Cur) // RLIM_INFINITY needs no special case, because it is the largest value
	}
	return p
}
