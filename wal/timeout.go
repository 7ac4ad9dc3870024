package wal

import (
	"fmt"
	"time"
)

// runWithTimeout runs a write operation on a new goroutine. After timeout it returns ErrWriteTimeout, while the
// operation may still be running.
func runWithTimeout(timeout time.Duration, op func() error) error {
	done := make(chan error, 1)
	go func() { done <- op() }()
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case err := <-done:
		return err
	case <-t.C:
		return fmt.Errorf("%w within %v", ErrWriteTimeout, timeout)
	}
}

// writeWorker is like runWithTimeout, but reuses one goroutine. On the append path, growing the stack of a new
// goroutine for each batch would be too slow.
type writeWorker struct {
	timeout time.Duration
	ops     chan func() error // nil until the goroutine is started
	done    chan error
	timer   *time.Timer
}

// run must not be called again after it has returned ErrWriteTimeout.
func (w *writeWorker) run(op func() error) error {
	if w.ops == nil {
		w.ops, w.done, w.timer = make(chan func() error), make(chan error, 1), time.NewTimer(w.timeout)
		go w.loop(w.ops, w.done)
	} else {
		w.timer.Reset(w.timeout)
	}
	w.ops <- op
	select {
	case err := <-w.done:
		w.timer.Stop()
		return err
	case <-w.timer.C:
		w.close() // the goroutine exits when the operation returns
		return fmt.Errorf("%w within %v", ErrWriteTimeout, w.timeout)
	}
}

func (w *writeWorker) loop(ops <-chan func() error, done chan<- error) {
	for op := range ops {
		done <- op()
	}
}

func (w *writeWorker) close() {
	if w.ops != nil {
		close(w.ops)
		w.ops = nil
	}
}
