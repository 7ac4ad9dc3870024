package main

import (
	"runtime"
	"runtime/metrics"
	"testing"

	"github.com/stretchr/testify/assert"
)

func gcPercent() uint64 {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func TestOnlyTheFirstGCIsDelayed(t *testing.T) {
	usual := gcPercent()
	t.Setenv("GOGC", "50")
	delayFirstGC()
	assert.Equal(t, usual, gcPercent(), "GOGC takes precedence")

	t.Setenv("GOGC", "")
	runtime.GC() // no collection is due before the next assertion
	restore := delayFirstGC()
	assert.EqualValues(t, startGCPercent, gcPercent())
	restore()
	assert.Equal(t, usual, gcPercent())

	delayFirstGC()
	for gcPercent() != usual { // cleanups run in the background
		runtime.GC()
	}
}
