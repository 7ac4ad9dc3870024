package latency

import (
	"slices"
	"sync"
	"time"
)

// Max is the highest estimate. An operation that takes much longer has stalled, and timeouts should not wait for it.
const Max = 2 * time.Second

const (
	// window is the number of recent operations that an Estimator keeps.
	window = 16
	// lifetimeFactor is how long an operation counts, in multiples of its duration. Without this limit, a peer that was
	// slow before it stopped would be considered slow forever.
	lifetimeFactor = 30
	// typicalLifetimeFactor replaces lifetimeFactor in Typical, which needs a third of the window. An idle disk is
	// sampled too rarely to fill that within lifetimeFactor.
	typicalLifetimeFactor = 2 * lifetimeFactor
	// minTypicalSamples is the number of operations below which none is typical.
	minTypicalSamples = 4
)

// Sample is a completed operation.
type Sample struct {
	End  time.Time
	Took time.Duration
}

// At returns the duration of the operation, up to [Max], or 0 if the operation is too old to count at the given time.
func (s Sample) At(now time.Time) time.Duration {
	took := min(s.Took, Max)
	if now.Sub(s.End) > lifetimeFactor*took {
		return 0
	}
	return took
}

// Estimator keeps the durations of the last 16 operations of one kind. The zero value is ready for use, and its methods
// are safe for concurrent use.
type Estimator struct {
	mu      sync.Mutex
	samples [window]Sample
	count   uint64 // number of samples ever added
}

// Observe records an operation. It ignores one that overlaps an operation of similar duration, because a single stall
// delays all operations that are in progress.
func (e *Estimator) Observe(begin, end time.Time) {
	took := end.Sub(begin)
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, s := range e.samples {
		overlaps := s.End.After(begin)
		similarOrLonger := s.Took >= took/2
		if overlaps && similarOrLonger {
			return
		}
	}
	e.samples[e.count%window] = Sample{End: end, Took: took}
	e.count++
}

// Last returns the most recently recorded operation, or the zero value if there is none.
func (e *Estimator) Last() Sample {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.samples[(e.count+window-1)%window]
}

// Estimate returns the duration that a timeout should allow for, from 0 to [Max]. It is that of the second slowest
// recent operation, so a single stall has no effect.
func (e *Estimator) Estimate(now time.Time) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	var slowest, second time.Duration
	for _, s := range e.samples {
		took := s.At(now)
		second = max(second, min(slowest, took))
		slowest = max(slowest, took)
	}
	return second
}

// Typical returns the duration that more than a third of the recent operations reached, or 0 if there were fewer than
// four. Unlike Estimate, it is not limited to [Max].
func (e *Estimator) Typical(now time.Time) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.count < minTypicalSamples {
		return 0
	}
	durations := make([]time.Duration, min(e.count, window), window) // a constant capacity avoids an allocation
	for i := range durations {
		sample := e.samples[i]
		if now.Sub(sample.End) <= typicalLifetimeFactor*min(sample.Took, Max) { // an expired sample counts as 0
			durations[i] = sample.Took
		}
	}
	slices.Sort(durations)
	slowestThird := len(durations) / 3
	return durations[len(durations)-1-slowestThird]
}
