package memory

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// Guard notices memory that nothing has counted, and collect returns it once it is unreachable.
func TestGuardShedsAboveCriticalMemory(t *testing.T) {
	const size = 256 << 20
	collect()
	critical := newMeter().residentBytes() + size/2
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	held := make([]byte, size)
	guard := Guard{Critical: critical}
	guard.Run(ctx, func(_ uint64, collect func()) bool {
		runtime.KeepAlive(held)
		held = nil
		collect()
		cancel()
		return true
	})
	assert.Less(t, newMeter().residentBytes(), critical)
}

// Memory that clients do not hold causes a warning, and a further attempt only after a pause or growth.
func TestGuardWarnsIfSheddingWouldNotHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used, attempts atomic.Uint64
		guard := Guard{Critical: 100 << 20}
		go guard.run(t.Context(), used.Load, func(uint64, func()) bool {
			attempts.Add(1)
			return false
		})
		for _, step := range []struct {
			mib, attempts uint64
			duration      time.Duration
			warnings      int
		}{
			{mib: 120, duration: retryTime / 2, attempts: 1},
			{mib: 121, duration: retryTime / 2, attempts: 2},
			{mib: 122, duration: 4*retryTime + retryTime/2, attempts: 7, warnings: 1},
			{mib: 90, duration: 2 * warningTime, attempts: 7},
			{mib: 101, duration: retryTime / 2, attempts: 8},
		} {
			used.Store(step.mib << 20)
			time.Sleep(step.duration)
			assert.Equal(t, step.attempts, attempts.Load(), step)
			assert.Len(t, guard.Warnings(), step.warnings, step)
		}
	})
}

func TestGuardChecksMoreOftenNearLimit(t *testing.T) {
	assert.Equal(t, maxGuardInterval, guardInterval(0, math.MaxUint64))
	assert.Equal(t, 250*time.Millisecond, guardInterval(512<<20, 1<<30))
	assert.Equal(t, minGuardInterval, guardInterval(2<<30, 1<<30))
}

func TestMeasuringDoesNotAllocate(t *testing.T) {
	m := newMeter()
	assert.Zero(t, testing.AllocsPerRun(1000, func() { m.residentBytes() }))
}
