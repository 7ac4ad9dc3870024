//go:build wasip1

package net

import (
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// simWaiter blocks the operations in one direction of a socket until it is ready or closed, or a deadline expires.
//
// Programs extend deadlines with every request, and reading the clock is a host call. A running timer is therefore left
// alone when the deadline is extended, and is restarted when it fires early.
type simWaiter struct {
	operation sync.Mutex    // held for a whole operation, so that data does not interleave and only one goroutine waits
	changed   chan struct{} // buffers one notification
	closed    atomic.Bool
	expired   atomic.Bool

	mu       sync.Mutex // guards the following fields
	deadline time.Time  // zero if there is none
	timer    *time.Timer
	firesAt  time.Time // zero if the timer is not running
}

func newSimWaiter() *simWaiter { return &simWaiter{changed: make(chan struct{}, 1)} }

// retry calls attempt until it returns something other than EAGAIN. name identifies the system call in errors.
func (w *simWaiter) retry(name string, attempt func() (int, error)) (int, error) {
	w.operation.Lock()
	defer w.operation.Unlock()
	for {
		switch {
		case w.closed.Load():
			return 0, ErrClosed
		case w.expired.Load():
			return 0, os.ErrDeadlineExceeded
		}
		if n, err := attempt(); err != syscall.EAGAIN {
			return n, os.NewSyscallError(name, err)
		}
		<-w.changed
	}
}

func (w *simWaiter) notify() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func (w *simWaiter) setDeadline(t time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed.Load() {
		return ErrClosed
	}
	w.deadline = t
	w.expired.Store(false)
	if w.firesAt.IsZero() || t.Before(w.firesAt) {
		w.checkDeadlineLocked()
	}
	return nil
}

// checkDeadlineLocked expires a deadline that has passed, and otherwise starts the timer for it.
func (w *simWaiter) checkDeadlineLocked() {
	if w.deadline.IsZero() {
		return
	}
	left := time.Until(w.deadline)
	if left <= 0 {
		w.expired.Store(true)
		w.notify()
		return
	}
	w.firesAt = w.deadline
	if w.timer == nil {
		w.timer = time.AfterFunc(left, w.timerFired)
		return
	}
	w.timer.Reset(left)
}

func (w *simWaiter) timerFired() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.firesAt = time.Time{}
	w.checkDeadlineLocked()
}

func (w *simWaiter) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed.Store(true)
	if w.timer != nil {
		w.timer.Stop()
	}
	w.notify()
}
