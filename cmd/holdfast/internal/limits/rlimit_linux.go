package limits

import (
	"fmt"
	"os"
	"syscall"
)

// rlimitMemory returns the memory that "ulimit -d" and "ulimit -v" leave for the heap. Go reserves a lot of address
// space at the start, which counts against both without being used.
func rlimitMemory() uint64 {
	var virtual, data, skip uint64 // in pages; see proc_pid_statm(5)
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		_, _ = fmt.Sscan(string(text), &virtual, &skip, &skip, &skip, &skip, &data) // zeros overestimate the memory
	}
	lowest := uint64(unknown)
	for resource, pages := range map[int]uint64{syscall.RLIMIT_AS: virtual, syscall.RLIMIT_DATA: data} {
		var limit syscall.Rlimit
		if syscall.Getrlimit(resource, &limit) == nil && limit.Cur < noLimit {
			lowest = min(lowest, max(limit.Cur-min(limit.Cur, pages*uint64(os.Getpagesize())), minHeapBytes))
		}
	}
	return lowest
}

// minHeapBytes is the address space that Go has already reserved for the heap at the start.
const minHeapBytes = 64 << 20
