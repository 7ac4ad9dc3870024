package memory

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// checkInterval is how often the runtime's counters are sampled.
	checkInterval = time.Second
	// The member is idle if, for idleTime, the runtime has not started a collection and fewer than idleBytes were
	// allocated between checks. Under load, released memory would be needed again immediately.
	idleTime  = 2 * time.Second
	idleBytes = 1 << 20
	// minGain is the minimum reclaimable memory, in bytes, that justifies a collection.
	minGain = 8 << 20
	// perGoroutine estimates the garbage left by a finished goroutine: its stack, its buffers, and sometimes a request
	// body.
	perGoroutine = 1 << 20
	// manyGoroutines is the drop in the goroutine count that indicates that many clients have disconnected.
	manyGoroutines = 8
	// bytesPerCPUSecond limits the cost of collections. One is due when the expected gain in bytes, times the seconds
	// since the last collection, reaches this value per CPU second of cost.
	bytesPerCPUSecond = 4 << 30
)

// ReleaseWhenIdle returns unused memory to the operating system whenever the member is idle, until ctx is canceled.
func ReleaseWhenIdle(ctx context.Context) {
	ticks := time.NewTicker(checkInterval)
	defer ticks.Stop()
	p := policy{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
		}
		before := readUsage()
		if !p.due(time.Now(), before) {
			continue
		}
		manyDisconnected := p.maxGoroutines >= before.goroutines+manyGoroutines
		if manyDisconnected {
			runtime.GC() // objects in pools survive the first collection
		}
		debug.FreeOSMemory()
		after := readUsage()
		p.released(time.Now(), after.gcSeconds-before.gcSeconds, after)
	}
}

// usage is a sample of the Go runtime's counters.
type usage struct {
	collections uint64
	allocated   uint64  // cumulative bytes allocated
	goroutines  uint64  // number of live goroutines
	gcSeconds   float64 // cumulative CPU seconds spent on garbage collection
}

func readUsage() usage {
	samples := []metrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/sched/goroutines:goroutines"},
		{Name: "/cpu/classes/gc/total:cpu-seconds"},
	}
	metrics.Read(samples)
	return usage{
		collections: samples[0].Value.Uint64(),
		allocated:   samples[1].Value.Uint64(),
		goroutines:  samples[2].Value.Uint64(),
		gcSeconds:   samples[3].Value.Float64(),
	}
}

// policy decides when to release memory by comparing the expected gain with the CPU cost.
type policy struct {
	collections   uint64    // collection count at the last check
	allocated     uint64    // cumulative allocation at the last check
	busyAt        time.Time // when the member was last busy
	last          usage     // counters after the last release
	lastAt        time.Time
	cost          float64 // CPU seconds used by the last release
	maxGoroutines uint64  // peak goroutine count since the last release
}

// due records a sample of the counters, and reports whether memory should be released now.
func (p *policy) due(now time.Time, u usage) bool {
	p.maxGoroutines = max(p.maxGoroutines, u.goroutines)
	if p.lastAt.IsZero() {
		p.lastAt = now
	}
	firstCheck := p.busyAt.IsZero()
	busy := u.collections != p.collections || u.allocated-p.allocated >= idleBytes
	if busy || firstCheck {
		p.busyAt = now
	}
	p.collections = u.collections
	p.allocated = u.allocated
	if now.Sub(p.busyAt) < idleTime {
		return false
	}
	// Assume that everything allocated since the last release is garbage, as is the memory of finished goroutines.
	gain := float64(u.allocated-p.last.allocated) + float64(p.maxGoroutines-u.goroutines)*perGoroutine
	worthTheCost := gain*now.Sub(p.lastAt).Seconds() >= p.cost*bytesPerCPUSecond
	return gain >= minGain && worthTheCost
}

// released restarts the policy after a release that took cost CPU seconds and ended with the counters u.
func (p *policy) released(now time.Time, cost float64, u usage) {
	*p = policy{
		collections:   u.collections,
		allocated:     u.allocated,
		busyAt:        now,
		last:          u,
		lastAt:        now,
		cost:          cost,
		maxGoroutines: u.goroutines,
	}
}
