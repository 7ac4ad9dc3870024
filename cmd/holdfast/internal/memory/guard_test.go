package memory

import (
	"context"
	"math"
	"runtime"
	"testing"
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
	Guard(ctx, critical, func(collect func()) {
		runtime.KeepAlive(held)
		held = nil
		collect()
		cancel()
	})
	assert.Less(t, newMeter().residentBytes(), critical)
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
