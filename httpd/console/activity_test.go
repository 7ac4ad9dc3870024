package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// reading returns the counters after n intervals, each with 100 requests of 1 to 2 ms and 10 writes.
func reading(n int) *counters {
	return &counters{
		time:     time.Unix(0, 0).Add(time.Duration(n) * sampleInterval),
		writes:   int64(10 * n),
		requests: histogram{Bounds: []uint64{1e6, 2e6}, Counts: []uint64{7, uint64(100 * n), 0}},
	}
}

func TestActivityRetainsOneHour(t *testing.T) {
	var a Activity
	for n := range maxSamples + 1 {
		a.add(reading(n), reading(n+1))
	}
	require.Len(t, a.samples, maxSamples)
	assert.Equal(t, sample{Time: 10, Requests: 20, Writes: 2, Latency: quantiles{P50: 1.5, P99: 1.99}}, a.samples[0])
}

func TestActivityHasGapWhileSuspended(t *testing.T) {
	var a Activity
	a.add(&counters{}, reading(1))
	a.add(reading(1), reading(9))
	assert.Empty(t, a.samples)
}
