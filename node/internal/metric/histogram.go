package metric

import (
	"slices"
	"sync/atomic"
	"time"

	"holdfast/kernel"
)

// Histogram is the distribution of observed values.
type Histogram struct {
	// Bounds are the inclusive upper bounds of the buckets, in ascending order.
	Bounds []uint64
	// Counts holds the non-cumulative count of each bucket. An extra final element counts the values above the last
	// bound.
	Counts []uint64
	// Sum is the total of the observed values, in the same unit as Bounds.
	Sum uint64
}

// Plus returns the distribution of the values of h and other, which must have the same bounds.
func (h Histogram) Plus(other Histogram) Histogram {
	total := Histogram{Bounds: h.Bounds, Counts: slices.Clone(h.Counts), Sum: h.Sum + other.Sum}
	for i, count := range other.Counts {
		total.Counts[i] += count
	}
	return total
}

// Recorder counts values in buckets. An observation costs a linear search and two atomic additions, and never
// allocates or blocks.
type Recorder struct {
	bounds []uint64
	counts [maxBounds + 1]atomic.Uint64
	sum    atomic.Uint64
}

const maxBounds = 24

// Bucket bounds for durations in nanoseconds, command counts, and sizes in bytes. The durations range from a fast disk
// to a failing disk.
var (
	TimeBounds = durations(
		30*time.Microsecond, 100*time.Microsecond, 300*time.Microsecond, time.Millisecond,
		2*time.Millisecond, 4*time.Millisecond, 8*time.Millisecond, 16*time.Millisecond,
		32*time.Millisecond, 64*time.Millisecond, 128*time.Millisecond, 256*time.Millisecond,
		512*time.Millisecond, time.Second, 3*time.Second, 10*time.Second,
	)
	// TransferBounds are for operations on the whole store, and range from 10 ms to about 20 minutes.
	TransferBounds = doublings(uint64(10*time.Millisecond), 18)
	// TTLBounds are for leases, in seconds, and range up to about 3 months.
	TTLBounds     = doublings(1, maxBounds)
	CommandBounds = doublings(1, 13)
	ByteBounds    = []uint64{
		256, 1 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20, kernel.MaxBatchEntryBytes,
	}
)

func doublings(first uint64, count int) (bounds []uint64) {
	for i := range count {
		bounds = append(bounds, first<<i)
	}
	return bounds
}

func durations(list ...time.Duration) (bounds []uint64) {
	for _, d := range list {
		bounds = append(bounds, uint64(d))
	}
	return bounds
}

// NewRecorder returns an empty recorder for up to 24 ascending bucket bounds.
func NewRecorder(bounds []uint64) *Recorder { return &Recorder{bounds: bounds} }

// Observe records a value.
func (h *Recorder) Observe(v uint64) {
	i := 0
	for i < len(h.bounds) && v > h.bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(v)
}

// ObserveDuration records a duration. Negative durations count as 0.
func (h *Recorder) ObserveDuration(d time.Duration) { h.Observe(uint64(max(d, 0))) }

// Read returns the current histogram. A concurrent observation may be included in the counts but not in the sum.
func (h *Recorder) Read() Histogram {
	s := Histogram{Bounds: h.bounds, Counts: make([]uint64, len(h.bounds)+1), Sum: h.sum.Load()}
	for i := range s.Counts {
		s.Counts[i] = h.counts[i].Load()
	}
	return s
}

// TimeHistogram is a histogram of durations. It is safe for concurrent use.
type TimeHistogram struct{ h *Recorder }

// NewTimeHistogram returns an empty histogram with buckets from 30 µs to 10 s.
func NewTimeHistogram() TimeHistogram { return TimeHistogram{h: NewRecorder(TimeBounds)} }

// Observe records a duration. Negative durations count as 0.
func (t TimeHistogram) Observe(d time.Duration) { t.h.ObserveDuration(d) }

// Read returns the current histogram, in nanoseconds.
func (t TimeHistogram) Read() Histogram { return t.h.Read() }
