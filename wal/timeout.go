package wal

import (
	"fmt"
	"time"
)

// runWithTimeout runs a single operation on a new writeWorker.
func runWithTimeout(timeout time.Duration, op func() error) error {
	w := writeWorker{timeout: timeout}
	defer w.close()
	return w.run(op)
}

// writeWorker runs write operations on a separate goroutine, so that the caller can time out. The goroutine is reused,
// because growing a new stack for each batch would be too slow.
type writeWorker struct {
	timeout time.Duration
	ops     chan func() error // nil until the goroutine is started
	done    chan error
	timer   *time.Timer
}

// run runs op on the worker goroutine. If op does not finish within the timeout, run returns ErrWriteTimeout and must not
// be called again.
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
