package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// watchers are the watchers of one key and the client that writes it. They work in rounds: one
// write, and the next one only when all watchers have received the event. So no watcher falls
// behind, and the number of events is exact.
type watchers struct {
	store  *store
	writer *client
	group  *watcherGroup // nil: must be started again
}

// watcherGroup is a set of connected watchers. It is replaced when one of them fails.
type watcherGroup struct {
	base     time.Time
	received []atomic.Int64 // for each watcher, the time of its last event in nanoseconds since base
	pending  atomic.Int64   // watchers that have not received the event of this round
	done     chan struct{}  // receives a value when pending is 0
	failed   chan error     // receives the first error
	conns    []*conn
	wg       sync.WaitGroup
}

// start connects the watchers. It returns when the store has registered all of them: then it
// sends the head of its response.
func (w *watchers) start() error {
	o := w.store.options
	if err := w.writer.dial(o.Timeout); err != nil {
		return err
	}
	w.writer.expire(time.Now().Add(o.Timeout))
	index, err := w.writer.putWatched()
	if err != nil {
		return err
	}
	g := &watcherGroup{
		base: time.Now(), received: make([]atomic.Int64, o.Watchers),
		done: make(chan struct{}, 1), failed: make(chan error, 1),
	}
	w.group = g
	g.pending.Store(int64(o.Watchers))
	for i := range o.Watchers {
		c := w.store.client(i)
		if err := c.dial(o.Timeout); err != nil {
			w.stop()
			return err
		}
		g.conns = append(g.conns, c.conn)
		one := &watcher{client: c, group: g, number: i}
		g.wg.Go(func() { one.run(index) })
	}
	timer := time.NewTimer(o.Timeout)
	defer timer.Stop()
	select {
	case <-g.done:
		return nil
	case err := <-g.failed:
		w.stop()
		return fmt.Errorf("watch: %w", err)
	case <-timer.C:
		pending := g.pending.Load()
		w.stop()
		return fmt.Errorf("watch: %d of %d watchers were not registered within %v", pending, o.Watchers, o.Timeout)
	}
}

// stop disconnects all watchers.
func (w *watchers) stop() {
	if w.group == nil {
		return
	}
	for _, c := range w.group.conns {
		c.close()
	}
	w.group.wg.Wait()
	w.group = nil
}

// slice makes rounds for some time, one at least, or until ctx is done.
func (w *watchers) slice(ctx context.Context, length time.Duration, latency *hdrhistogram.Histogram) sample {
	var got sample
	for end, more := time.Now().Add(length), true; more && ctx.Err() == nil; more = time.Now().Before(end) {
		events, err := w.round(ctx, latency)
		got.Count += events
		if err == nil {
			got.operations++
			continue
		}
		got.Errors++
		got.failure = err
		w.stop()
		wait(ctx, errorPause)
	}
	return got
}

// round writes once and waits until all watchers have received the event.
func (w *watchers) round(ctx context.Context, latency *hdrhistogram.Histogram) (events int64, err error) {
	o := w.store.options
	if w.group == nil {
		if err := w.start(); err != nil {
			return 0, err
		}
	}
	g := w.group
	if err := w.writer.dial(o.Timeout); err != nil {
		return 0, err
	}
	w.writer.expire(time.Now().Add(o.Timeout))
	g.pending.Store(int64(o.Watchers))
	begun := time.Since(g.base)
	if _, err := w.writer.putWatched(); err != nil {
		return 0, fmt.Errorf("%s: %w", w.writer.address, err)
	}
	timer := time.NewTimer(o.Timeout)
	defer timer.Stop()
	select {
	case <-g.done:
	case err = <-g.failed:
	case <-timer.C:
		err = fmt.Errorf("%d of %d watchers did not get an event within %v", g.pending.Load(), o.Watchers, o.Timeout)
	case <-ctx.Done():
	}
	for i := range g.received {
		if at := time.Duration(g.received[i].Load()); at >= begun {
			events++
			record(latency, at-begun)
		}
	}
	return events, err
}

// watcher watches with long polls, or with one stream.
type watcher struct {
	*client
	group      *watcherGroup
	number     int
	registered bool // the store has sent the head of its response
}

// run watches from the event after index until its connection is closed. Any other end is an
// error.
func (w *watcher) run(index uint64) {
	watch := w.poll
	if w.options.Stream {
		watch = w.stream
	}
	err := watch(index)
	w.drop()
	select {
	case w.group.failed <- fmt.Errorf("%s: %w", w.address, err):
	default:
	}
}

func (w *watcher) poll(index uint64) error {
	for {
		if err := w.dial(w.options.Timeout); err != nil {
			return err
		}
		h, err := w.ask(w.question("?wait=true&waitIndex=", index+1))
		if err != nil {
			return err
		}
		w.register(h)
		if err := w.readBody(h, w.answerBytes()); err != nil {
			return err
		}
		if h.status != 200 {
			return newStatusError(h.status, w.kept)
		}
		if h.last {
			w.drop()
		}
		// A server may end a poll without an event.
		if n := numberAfter(w.kept, modifiedIndex); n > 0 {
			index = n
			w.receive()
		}
	}
}

func (w *watcher) stream(index uint64) error {
	h, err := w.ask(w.question("?wait=true&stream=true&waitIndex=", index+1))
	if err != nil {
		return err
	}
	if h.status != 200 || !h.chunked {
		return &statusError{h.status, "the response is not a stream"}
	}
	w.register(h)
	for {
		n, err := w.chunk()
		if err != nil {
			return err
		}
		w.kept = w.kept[:0]
		if err := w.readBytes(n, n); err != nil {
			return err
		}
		// Each event is one line.
		for range bytes.Count(w.kept, []byte{'\n'}) {
			w.receive()
		}
		if err := w.chunkEnd(); err != nil {
			return err
		}
		if n == 0 {
			return errors.New("the server closed the stream")
		}
	}
}

func (w *watcher) question(query string, index uint64) []byte {
	w.begin("GET ")
	w.request = append(w.space.appendWatched(w.request), query...)
	w.request = strconv.AppendUint(w.request, index, 10)
	w.endHead()
	return w.request
}

// register counts this watcher once as ready.
func (w *watcher) register(h head) {
	if !w.registered && h.status == 200 {
		w.registered = true
		w.group.oneDone()
	}
}

// receive records the time of an event.
func (w *watcher) receive() {
	w.group.received[w.number].Store(int64(time.Since(w.group.base)))
	w.group.oneDone()
}

// oneDone decrements pending and reports when it is 0.
func (g *watcherGroup) oneDone() {
	if g.pending.Add(-1) == 0 {
		select {
		case g.done <- struct{}{}:
		default:
		}
	}
}
