//go:build unix

package limits

import (
	"os"
	"syscall"
)

// ReadProcess reads the limits of this process. At the start, Go has raised the limit on open
// files as far as the system allows.
func ReadProcess() Process {
	p := Process{Files: unknown, Memory: min(cgroupMemory(os.DirFS("/")), rlimitMemory())}
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		p.Files = uint64(limit.Cur) // infinite is the largest number
	}
	return p
}
