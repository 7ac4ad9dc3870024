package latency_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"holdfast/transport/latency"
)

const (
	fast = time.Millisecond
	slow = 700 * time.Millisecond
)

func times(n int, d time.Duration) []time.Duration { return slices.Repeat([]time.Duration{d}, n) }

func TestLatencyEstimateFollowsObservations(t *testing.T) {
	for name, c := range map[string]struct {
		took              []time.Duration
		idle              time.Duration
		estimate, typical time.Duration
	}{
		"no operations":            {},
		"one stall is ignored":     {took: append(times(8, fast), time.Minute)},
		"two slow operations":      {took: append(times(8, fast), slow, slow), estimate: slow},
		"all operations are slow":  {took: times(8, slow), estimate: slow, typical: slow},
		"half of them are slow":    {took: slices.Repeat([]time.Duration{slow, fast}, 20), estimate: slow, typical: slow},
		"the estimate is limited":  {took: times(4, 5*time.Second), estimate: latency.Max, typical: 5 * time.Second},
		"fast operations replace":  {took: append(times(16, slow), times(15, fast)...), estimate: fast, typical: fast},
		"old operations are stale": {took: times(16, slow), idle: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			var e latency.Estimator
			now := time.Now()
			for _, took := range c.took {
				e.Observe(now, now.Add(took))
				now = now.Add(took)
			}
			assert.Equal(t, c.estimate, e.Estimate(now.Add(c.idle)), "estimate")
			assert.Equal(t, c.typical, e.Typical(now.Add(c.idle)), "typical")
		})
	}
}

func TestOverlappingOperationsCountOnce(t *testing.T) {
	var e latency.Estimator
	begin := time.Now()
	end := begin.Add(time.Second)
	e.Observe(begin, end)
	e.Observe(end, end.Add(fast))
	e.Observe(begin, end.Add(2*fast))
	assert.Equal(t, fast, e.Estimate(end.Add(2*fast)))
}

func Example() {
	var writes latency.Estimator
	now := time.Now()
	for _, took := range []time.Duration{
		300 * time.Millisecond, 20 * time.Second, 200 * time.Millisecond, 400 * time.Millisecond,
	} {
		writes.Observe(now, now.Add(took))
		now = now.Add(took)
	}
	fmt.Println(writes.Estimate(now))
	// Output: 400ms
}
