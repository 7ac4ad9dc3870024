package memory

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

const (
	// maxGrowth is the fastest growth of the memory, in bytes per second, that Guard is sure to notice in time.
	maxGrowth = 2 << 30
	// minGuardInterval and maxGuardInterval limit the time between two checks.
	minGuardInterval = 10 * time.Millisecond
	maxGuardInterval = time.Second
	// retryTime and retryGrowthDivisor determine when Guard tries again after shedding would not have helped: after that time,
	// or once the memory has grown by that fraction of Guard.Critical, which is much less than what remains above it.
	retryTime          = time.Second
	retryGrowthDivisor = 128
	// minExcessTime is how long the memory must stay too high for a warning, and warningTime is how long the warning lasts.
	minExcessTime = 3 * time.Second
	warningTime   = time.Minute
	// holesDivisor gives the fraction of Guard.Critical that holes may take. It is what a full store leaves for garbage.
	holesDivisor = 6
)

// Guard is the backstop for memory that no limit has counted. Its methods are safe for concurrent use.
type Guard struct {
	// Critical is the memory in bytes at which the process is about to run out of it.
	Critical uint64
	// Fragmented, if not nil, receives a value without blocking when unusable holes in the heap exceed a sixth of Critical.
	Fragmented chan<- struct{}

	warnUntil atomic.Int64 // Unix nanoseconds
}

// Run measures the memory of the process until ctx is canceled, and calls shed when it exceeds g.Critical. If shed can free
// the excess, it should make that memory unreachable, call collect, which returns it to the operating system, and return
// true.
func (g *Guard) Run(ctx context.Context, shed func(excess uint64, collect func()) bool) {
	m := newMeter()
	var holes holeWatch
	measure := func() uint64 {
		used := m.residentBytes()
		if holes.observe(m.collections(), m.holeBytes() > g.Critical/holesDivisor) {
			select {
			case g.Fragmented <- struct{}{}:
			default:
			}
		}
		return used
	}
	g.run(ctx, measure, shed)
}

func (g *Guard) run(ctx context.Context, measure func() uint64, shed func(excess uint64, collect func()) bool) {
	// The loop must not allocate. When memory is short, a goroutine that does so has to wait for the garbage collector.
	timer := time.NewTimer(0)
	defer timer.Stop()
	threshold := g.Critical
	lastResolved := time.Now()
	var retryAt time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		used := measure()
		switch {
		case used <= g.Critical:
			threshold = g.Critical
		case used <= threshold && time.Now().Before(retryAt):
		case shed(used-g.Critical, collect):
			threshold = g.Critical
		default: // the excess is the store's data, or something else that clients do not hold
			threshold = used + g.Critical/retryGrowthDivisor
			retryAt = time.Now().Add(retryTime)
		}
		if threshold == g.Critical {
			lastResolved = time.Now()
		} else if time.Since(lastResolved) >= minExcessTime {
			g.warnUntil.Store(time.Now().Add(warningTime).UnixNano())
		}
		timer.Reset(guardInterval(used, threshold))
	}
}

// Warnings returns a warning if the process has recently stayed above its limit although its clients held little.
func (g *Guard) Warnings() []string {
	if time.Now().UnixNano() >= g.warnUntil.Load() {
		return nil
	}
	return []string{"the process is above its memory limit, and disconnecting clients would not help: " +
		"give it more memory, raise GOMEMLIMIT if it is set, or delete keys"}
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
	return meter{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"}, {Name: "/gc/cycles/total:gc-cycles"},
	}
}

// holeBytes and collections return the free space in partly used pages, and the number of collections, as of the last call of
// residentBytes.
func (m meter) holeBytes() uint64   { return m[2].Value.Uint64() }
func (m meter) collections() uint64 { return m[3].Value.Uint64() }

// residentBytes returns the memory that the runtime has obtained from the operating system and not returned.
func (m meter) residentBytes() uint64 {
	metrics.Read(m)
	return m[0].Value.Uint64() - m[1].Value.Uint64()
}
