package limits

import (
	"os"
	"runtime/debug"

	"holdfast/kernel"

	"github.com/shirou/gopsutil/v4/mem"
)

// Memory is the number of bytes available to this process, or math.MaxUint64 if unknown.
type Memory uint64

const (
	// The default and maximum quotas are fractions of the memory, because a member that restores or receives a snapshot
	// holds two copies of the store, in addition to requests, the log cache and garbage.
	defaultQuotaFraction = 8
	maxQuotaFraction     = 4
	// heapPercent is Go's soft memory limit as a percentage of the available memory.
	heapPercent = 75
	// The memory is critical at overshootPercent of the soft limit, or at criticalPercent of the process limit.
	overshootPercent = 110
	criticalPercent  = 90
)

// LimitHeap sets Go's soft memory limit, unless GOMEMLIMIT is set. It returns the minimum of the process limit, the
// machine's memory and GOMEMLIMIT.
func LimitHeap(p Process) Memory {
	usable := p.Memory
	if machine, err := mem.VirtualMemory(); err == nil && machine.Total > 0 {
		usable = min(usable, machine.Total)
	}
	if os.Getenv("GOMEMLIMIT") != "" {
		heapLimit := debug.SetMemoryLimit(-1) // a negative value only reads the limit
		return Memory(min(usable, uint64(heapLimit)))
	}
	if usable != unknown {
		debug.SetMemoryLimit(int64(usable / 100 * heapPercent))
	}
	return Memory(usable)
}

// CriticalMemory returns the usage in bytes at which the process is about to run out of memory. The runtime collects garbage
// continuously to stay within the soft limit, so only live data or very fast allocation can exceed it by much. Call
// [LimitHeap] first.
func CriticalMemory(p Process) uint64 {
	softLimit := uint64(debug.SetMemoryLimit(-1))
	return min(softLimit/100*overshootPercent, p.Memory/100*criticalPercent)
}

// DefaultQuota returns the default quota in bytes for a new cluster, rounded down to a multiple of 1 MiB.
func (m Memory) DefaultQuota() int64 {
	const mib = 1 << 20
	quota := int64(min(m/defaultQuotaFraction, kernel.DefaultQuotaBytes))
	return max(quota/mib, 1) * mib
}

// MaxQuota returns the largest quota that fits in memory, in bytes.
func (m Memory) MaxQuota() int64 { return int64(m / maxQuotaFraction) }
