package limits

import (
	"os"
	"runtime/debug"

	"github.com/shirou/gopsutil/v4/mem"

	"holdfast/kernel"
)

// Memory is how many bytes this process can use. It is the largest value if nothing is known.
type Memory uint64

const (
	// A member holds the store and its event history twice while it restores or receives a snapshot, and needs
	// memory for requests, the log cache and garbage. The default quota leaves room for all of that at the same time.
	defaultQuotaFraction = 8
	maxQuotaFraction     = 4
	// heapPercent is the share of the memory at which the garbage collector runs, however little the heap has grown.
	heapPercent = 75
)

// LimitHeap sets Go's soft memory limit, unless GOMEMLIMIT does. Without one the heap grows to twice the live data. It
// returns the lowest of the limit of the process, the memory of the machine, and GOMEMLIMIT.
func LimitHeap(p Process) Memory {
	usable := p.Memory
	if machine, err := mem.VirtualMemory(); err == nil && machine.Total > 0 {
		usable = min(usable, machine.Total)
	}
	if os.Getenv("GOMEMLIMIT") != "" {
		return Memory(min(usable, uint64(debug.SetMemoryLimit(-1))))
	}
	if usable != unknown {
		debug.SetMemoryLimit(int64(usable / 100 * heapPercent))
	}
	return Memory(usable)
}

// DefaultQuota returns the quota of a cluster that this process creates, in bytes: a whole number of MiB.
func (m Memory) DefaultQuota() int64 {
	return max(int64(min(m/defaultQuotaFraction, kernel.DefaultQuotaBytes))>>20, 1) << 20
}

// MaxQuota returns the largest quota that fits in memory, in bytes.
func (m Memory) MaxQuota() int64 { return int64(m / maxQuotaFraction) }
