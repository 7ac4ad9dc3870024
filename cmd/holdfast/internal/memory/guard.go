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
	// The loop must not allocate. When memory is short, a goroutine that does so has to wait for the garbage collector.
	meter := newMeter()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		used := meter.residentBytes()
		if used > critical {
			shed(collect)
		}
		timer.Reset(guardInterval(used, critical))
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

// meter is a reusable buffer for measuring the memory of the process.
type meter []metrics.Sample

func newMeter() meter {
	return meter{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
}

// residentBytes returns the memory that the runtime has obtained from the operating system and not returned.
func (m meter) residentBytes() uint64 {
	metrics.Read(m)
	return m[0].Value.Uint64() - m[1].Value.Uint64()
}
