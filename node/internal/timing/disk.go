package timing

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/transport/latency"
)

// diskMonitor measures the writes that raft waits for. Its methods are safe for concurrent use.
type diskMonitor struct {
	writes latency.Estimator

	mu      sync.Mutex
	pending []time.Time               // start times of the writes in progress, oldest first
	oldest  atomic.Pointer[time.Time] // the first of pending, or nil; requests read it without the lock
}

// measure runs a write, and records its duration. While it runs, the write is listed as pending, so that a hung disk
// can be detected.
func (d *diskMonitor) measure(write func() error) error {
	began := time.Now()
	d.mu.Lock()
	d.setPending(append(d.pending, began))
	d.mu.Unlock()

	err := write()

	d.writes.Observe(began, time.Now())
	d.mu.Lock()
	i := slices.Index(d.pending, began)
	d.setPending(slices.Delete(d.pending, i, i+1))
	d.mu.Unlock()
	return err
}

// setPending replaces the writes in progress. The caller must hold mu.
func (d *diskMonitor) setPending(pending []time.Time) {
	d.pending = pending
	if len(pending) == 0 {
		d.oldest.Store(nil)
		return
	}
	d.oldest.Store(new(pending[0]))
}

// oldestWriteAge returns how long the oldest write in progress has taken so far, or 0 if there is none.
func (d *diskMonitor) oldestWriteAge() time.Duration {
	if began := d.oldest.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}
