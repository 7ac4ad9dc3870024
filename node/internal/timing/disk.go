package timing

import (
	"slices"
	"sync"
	"time"

	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
)

// diskMonitor measures the writes that raft waits for. Its methods are safe for concurrent use.
type diskMonitor struct {
	writes latency.Estimator

	mu      sync.Mutex
	pending []pendingWrite // oldest first
	// overdue is the total time up to countedAt in which the oldest write was overdue.
	overdue   time.Duration
	countedAt time.Time
}

// pendingWrite is a write in progress.
type pendingWrite struct{ began, due time.Time }

// measure runs a write that is overdue after the timeout, and records its duration.
func (d *diskMonitor) measure(timeout time.Duration, write func() error) error {
	began := time.Now()
	w := pendingWrite{began: began, due: began.Add(timeout)}
	d.mu.Lock()
	d.pending = append(d.pending, w)
	d.mu.Unlock()

	err := write()

	d.writes.Observe(began, time.Now())
	d.mu.Lock()
	defer d.mu.Unlock()
	d.countOverdue()
	i := slices.Index(d.pending, w)
	d.pending = slices.Delete(d.pending, i, i+1)
	return err
}

// countOverdue brings overdue up to date. The caller must hold mu.
func (d *diskMonitor) countOverdue() {
	if len(d.pending) == 0 {
		return
	}
	now := time.Now()
	d.overdue += max(now.Sub(wait.Later(d.pending[0].due, d.countedAt)), 0)
	d.countedAt = now
}

// overdueTime returns the total time in which a write was overdue.
func (d *diskMonitor) overdueTime() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.countOverdue()
	return d.overdue
}

// oldestWriteAge returns how long the oldest write in progress has taken so far, or 0 if there is none.
func (d *diskMonitor) oldestWriteAge() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.pending) == 0 {
		return 0
	}
	return time.Since(d.pending[0].began)
}
