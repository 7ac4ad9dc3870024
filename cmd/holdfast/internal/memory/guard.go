package memory

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// maxGrowth is the fastest growth of the memory, in bytes per second, that Guard is sure to notice in time.
	maxGrowth = 2 << 30
	// minGuardInterval and maxGuardInterval limit the time between two checks.
	minGuardInterval = 10 * time.Millisecond
	maxGuardInterval = time.Second
)

// Guard measures the memory of the process until ctx is canceled, and calls shed whenever it exceeds critical bytes. shed
// should make some of it unreachable, and then call collect, which returns that part to the operating system.
func Guard(ctx context.Context, critical uint64, shed func(collect func())) {
	for {
		used := residentBytes()
		if used > critical {
			shed(collect)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(guardInterval(used, critical)):
		}
	}
}

// guardInterval returns how long the memory needs at least to grow from used to critical bytes.
func guardInterval(used, critical uint64) time.Duration {
	headroom := critical - min(used, critical)
	seconds := min(float64(headroom)/maxGrowth, maxGuardInterval.Seconds())
	return max(time.Duration(seconds*float64(time.Second)), minGuardInterval)
}

// collect collects twice, because the first collection starts before the handlers of closed connections have returned, and
// because objects in pools survive it.
func collect() {
	runtime.GC()
	debug.FreeOSMemory()
}

// residentBytes returns the memory that the runtime has obtained from the operating system and not returned.
func residentBytes() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}
