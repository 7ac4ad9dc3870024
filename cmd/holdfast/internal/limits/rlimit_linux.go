package limits

import (
	"fmt"
	"os"
	"syscall"
)

// rlimitMemory returns the heap memory available under "ulimit -d" and "ulimit -v". Go reserves a large amount of
// address space at startup, which counts against both limits even if unused.
func rlimitMemory() uint64 {
	var virtual, data, skip uint64 // in pages; see proc_pid_statm(5)
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		// On error, the available memory is overestimated.
		_, _ = fmt.Sscan(string(text), &virtual, &skip, &skip, &skip, &skip, &data)
	}
	lowest := uint64(unknown)
	pagesInUse := map[int]uint64{syscall.RLIMIT_AS: virtual, syscall.RLIMIT_DATA: data}
	for resource, pages := range pagesInUse {
		var limit syscall.Rlimit
		if syscall.Getrlimit(resource, &limit) == nil && limit.Cur < noLimit {
			used := pages * uint64(os.Getpagesize())
			free := limit.Cur - min(limit.Cur, used)
			lowest = min(lowest, max(free, minHeapBytes))
		}
	}
	return lowest
}

// minHeapBytes is the address space that Go reserves for the heap at startup.
const minHeapBytes = 64 << 20
