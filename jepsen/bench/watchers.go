package bench

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// watchers is a set of connected watchers. If one fails, the whole set is replaced.
type watchers struct {
	base     time.Time
	received []atomic.Int64 // the time of each watcher's last event, in nanoseconds since base
	pending  atomic.Int64   // watchers that have not yet registered or received the current event
	done     chan struct{}  // receives a value when pending drops to 0
	failed   chan error     // holds the first error
	sessions []session
	group    sync.WaitGroup
}

// startWatchers starts n watches on key, and waits until the store has registered them. The caller must
// stop the returned watchers even on error.
func startWatchers(
	ctx context.Context, t Target, n int, key []byte, after uint64, stream bool, timeout time.Duration,
) (*watchers, error) {
	w := &watchers{
		base:     time.Now(),
		received: make([]atomic.Int64, n),
		done:     make(chan struct{}, 1),
		failed:   make(chan error, 1),
	}
	// Connecting in batches avoids overflowing the server's accept queue.
	const batch = 64
	w.sessions = t.sessions(n, timeout)
	for i, s := range w.sessions {
		if i%batch == 0 {
			w.pending.Store(int64(min(batch, n-i)))
		}
		w.group.Go(func() {
			err := s.watch(key, after, stream, w.countDown, func() {
				w.received[i].Store(int64(time.Since(w.base)))
				w.countDown()
			})
			select {
			case w.failed <- fmt.Errorf("watch: %w", err):
			default:
			}
		})
		if (i+1)%batch == 0 || i+1 == n {
			if err := w.wait(ctx, timeout); err != nil {
				return w, err
			}
		}
	}
	return w, nil
}

func (w *watchers) countDown() {
	if w.pending.Add(-1) == 0 {
		select {
		case w.done <- struct{}{}:
		default:
		}
	}
}

// wait waits until no watcher is pending.
func (w *watchers) wait(ctx context.Context, timeout time.Duration) error {
	select {
	case <-w.done:
		return nil
	case err := <-w.failed:
		return err
	case <-time.After(timeout):
		return fmt.Errorf("%d of %d watchers timed out after %v", w.pending.Load(), len(w.received), timeout)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// deliver calls write, waits for the event, and passes each watcher's latency to observe.
func (w *watchers) deliver(
	ctx context.Context, timeout time.Duration, write func() error, observe func(time.Duration),
) error {
	w.pending.Store(int64(len(w.received)))
	start := time.Since(w.base)
	if err := write(); err != nil {
		return err
	}
	err := w.wait(ctx, timeout)
	for i := range w.received {
		if at := time.Duration(w.received[i].Load()); at >= start {
			observe(at - start)
		}
	}
	return err
}

func (w *watchers) stop() {
	for _, s := range w.sessions {
		s.close()
	}
	w.group.Wait()
}

func (p *pool) stopWatchers() {
	if p.watchers != nil {
		p.watchers.stop()
		p.watchers = nil
	}
}

// runWatchers writes the watched key repeatedly, and at least once. Each write waits until all
// watchers have received the previous event, so none falls behind and the count is exact.
func (p *pool) runWatchers(ctx context.Context, length time.Duration) (t tally) {
	for end, more := time.Now().Add(length), true; more && ctx.Err() == nil; more = time.Now().Before(end) {
		if err := p.watchRound(ctx, &t); err == nil {
			t.requests++
		} else if ctx.Err() == nil {
			p.stopWatchers()
			t.fail(err)
		}
	}
	return t
}

func (p *pool) watchRound(ctx context.Context, t *tally) error {
	writer, l := p.clients[0], p.load
	write := func() error {
		writer.setDeadline(time.Now().Add(l.Timeout))
		return writer.put(writer.watchedKey(), writer.nextValue())
	}
	if p.watchers == nil {
		if err := write(); err != nil {
			return err
		}
		key := bytes.Clone(writer.watchedKey())
		index, err := writer.index(key)
		if err != nil {
			return err
		}
		p.watchers, err = startWatchers(ctx, p.Target, l.Watchers, key, index, l.Workload == WatchStream, l.Timeout)
		if err != nil {
			return err
		}
	}
	return p.watchers.deliver(ctx, l.Timeout, write, func(latency time.Duration) {
		t.count++
		record(p.latencies[0], latency)
	})
}
