package load

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	// errorPause is the pause of a client after an error. Without it, a store that refuses
	// requests at once would be flooded.
	errorPause = 10 * time.Millisecond
	// fillers is the number of connections that write the initial keys.
	fillers = 256
	// maxIdle is how long a connection may be idle between slices. Some servers close a
	// connection that is idle for minutes, which must not count as an error.
	maxIdle = time.Minute
)

// UnusableError says that a target did not accept connections or the initial keys, or that the
// keys could not be removed at the end.
type UnusableError struct {
	Target  string
	Address string
	Err     error
}

// Error implements error.
func (e *UnusableError) Error() string {
	if e.Target == e.Address {
		return e.Err.Error()
	}
	return fmt.Sprintf("%s: %v", e.Address, e.Err)
}

// Unwrap returns the cause.
func (e *UnusableError) Unwrap() error { return e.Err }

// store is a target during a measurement.
type store struct {
	Target
	options *Options
	space   keyspace
	touched bool // it may have keys of ours
	filled  bool

	clients  []*client
	watchers *watchers // for the workload Watch
	used     time.Time // end of the last slice
}

// client returns a new client that is not connected.
func (s *store) client(number int) *client {
	c := newClient(s.Addresses[number%len(s.Addresses)], s.space, s.options, number)
	if s.Consul {
		c.space.api = consulAPI
	}
	if c.tls = s.TLS; s.Authorization != "" {
		c.headers = "\r\nAuthorization: " + s.Authorization
	}
	return c
}

// open creates and connects the clients of a run.
func (s *store) open(w Workload, connections int) error {
	for i := range connections {
		c := s.client(i)
		s.clients = append(s.clients, c)
		if err := c.dial(s.options.Timeout); err != nil {
			return &UnusableError{s.Name, c.address, err}
		}
	}
	s.used = time.Now()
	if w != Watch {
		return nil
	}
	s.watchers = &watchers{store: s, writer: s.clients[0]}
	if err := s.watchers.start(); err != nil {
		return &UnusableError{s.Name, s.clients[0].address, err}
	}
	return nil
}

// close closes the connections of a run.
func (s *store) close() {
	if s.watchers != nil {
		s.watchers.stop()
		s.watchers = nil
	}
	for _, c := range s.clients {
		c.close()
	}
	s.clients = nil
}

// fill writes all keys once, except those that a kept keyspace already has.
func (s *store) fill(ctx context.Context) error {
	if s.filled {
		return nil
	}
	first := 0
	c := s.client(0)
	defer c.close()
	if s.options.Keep != "" {
		existing, err := c.filled()
		if err != nil {
			return &UnusableError{s.Name, c.address, fmt.Errorf("read /%s%s: %w", s.space.dir, filledName, err)}
		}
		first = existing
	}
	if err := s.fillFrom(ctx, first); err != nil || ctx.Err() != nil {
		return cmp.Or(err, ctx.Err())
	}
	if s.options.Keep != "" && first < s.options.Keys {
		if err := c.noteFilled(s.options.Keys); err != nil {
			return &UnusableError{s.Name, c.address, fmt.Errorf("write /%s%s: %w", s.space.dir, filledName, err)}
		}
	}
	s.filled = true
	return nil
}

// fillFrom writes all keys from number first on.
func (s *store) fillFrom(ctx context.Context, first int) error {
	var next atomic.Int64
	next.Store(int64(first))
	var group sync.WaitGroup
	failures := make(chan error, fillers)
	for i := range max(0, min(fillers, s.options.Keys-first)) {
		c := s.client(i)
		group.Go(func() {
			defer c.close()
			for ctx.Err() == nil {
				key := int(next.Add(1)) - 1
				if key >= s.options.Keys {
					return
				}
				if err := c.fill(key); err != nil {
					next.Store(int64(s.options.Keys)) // the others stop too
					failures <- &UnusableError{s.Name, c.address, err}
					return
				}
			}
		})
	}
	group.Wait()
	select {
	case err := <-failures:
		return err
	default:
		return nil
	}
}

// fill writes one key, within the timeout.
func (c *client) fill(key int) error {
	if err := c.dial(c.options.Timeout); err != nil {
		return err
	}
	c.expire(time.Now().Add(c.options.Timeout))
	return c.put(key)
}

// sample is the result of one slice.
type sample struct {
	Slice
	operations    int64
	generatorCPU  time.Duration
	residentBytes int64
	failure       error // the last error
}

// slice generates load for some time, or until ctx is done. Each client has its own histogram
// in latencies.
func (s *store) slice(ctx context.Context, w Workload, length time.Duration, latencies []*hdrhistogram.Histogram) (sample, error) {
	if time.Since(s.used) > maxIdle {
		for _, c := range s.clients {
			c.drop()
		}
	}
	before, err := usageOf(s.PIDs)
	if err != nil {
		return sample{}, err
	}
	generator := generatorCPU()
	begun := time.Now()
	var got sample
	if w == Watch {
		got = s.watchers.slice(ctx, length, latencies[0])
	} else {
		got = s.work(ctx, w, length, latencies)
	}
	s.used = time.Now()
	got.Seconds = s.used.Sub(begun).Seconds()
	got.generatorCPU = generatorCPU() - generator
	after, err := usageOf(s.PIDs)
	if err != nil {
		return sample{}, err
	}
	if len(s.PIDs) > 0 {
		seconds := (after.CPU - before.CPU).Seconds()
		got.CPUSeconds, got.residentBytes = &seconds, after.Resident
	}
	return got, nil
}

// work runs all clients for some time. With a rate it lasts until the store has answered all that was due, but no longer than
// the timeout.
func (s *store) work(ctx context.Context, w Workload, length time.Duration, latencies []*hdrhistogram.Histogram) sample {
	s.expire(time.Time{})
	if s.options.Rate > 0 {
		return s.workAt(ctx, w, length, latencies)
	}
	var stop atomic.Bool
	// The time counts from the first request on, or a short slice on a busy machine could have none.
	begun := make(chan struct{})
	begin := sync.OnceFunc(func() { close(begun) })
	return s.workAll(w, func(last time.Time) (time.Time, bool) {
		defer begin()
		return last, !stop.Load()
	}, latencies, func() {
		<-begun
		wait(ctx, length)
		stop.Store(true)
		s.expire(time.Now().Add(s.options.Timeout))
	})
}

// workAt runs all clients at the rate of the options.
func (s *store) workAt(ctx context.Context, w Workload, length time.Duration, latencies []*hdrhistogram.Histogram) sample {
	slice, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	pace := NewPace(float64(s.options.Rate), length)
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-done:
			return
		case <-ctx.Done():
		case <-time.After(length + s.options.Timeout):
		}
		pace.End()
		s.expire(time.Now().Add(s.options.Timeout))
	}()
	got := s.workAll(w, func(time.Time) (time.Time, bool) { return pace.Next() }, latencies, func() {})
	close(done)
	<-ended
	if left := pace.Stop(); left > 0 && ctx.Err() == nil {
		got.Errors += left
		got.failure = fmt.Errorf("%d requests were never sent, because the store cannot sustain %d per second", left, s.options.Rate)
	}
	<-slice.Done() // the last request may have been due before the end
	return got
}

// expire sets the deadline of all requests.
func (s *store) expire(at time.Time) {
	for _, c := range s.clients {
		c.expire(at)
	}
}

// workAll runs all clients until next tells each to end, and calls meanwhile.
func (s *store) workAll(w Workload, next func(last time.Time) (time.Time, bool), latencies []*hdrhistogram.Histogram, meanwhile func()) (sum sample) {
	var group sync.WaitGroup
	parts := make([]sample, len(s.clients))
	for i, c := range s.clients {
		group.Go(func() { parts[i] = c.work(w, next, latencies[i]) })
	}
	meanwhile()
	group.Wait()
	for _, part := range parts {
		sum.Count += part.Count
		sum.operations += part.operations
		sum.Errors += part.Errors
		if part.failure != nil {
			sum.failure = part.failure
		}
	}
	return sum
}

// work does operations. next waits until the next one is due; it gets the end of the last one.
func (c *client) work(w Workload, next func(last time.Time) (time.Time, bool), latency *hdrhistogram.Histogram) (got sample) {
	last := time.Now()
	for {
		begun, ok := next(last)
		if !ok {
			return got
		}
		counts, err := c.operation(w)
		last = time.Now()
		if err != nil {
			got.Errors++
			got.failure = fmt.Errorf("%s: %w", c.address, err)
			time.Sleep(errorPause)
			last = time.Now()
			continue
		}
		got.operations++
		record(latency, last.Sub(begun))
		if counts {
			got.Count++
		}
	}
}

// wait returns after some time, or when ctx is done.
func wait(ctx context.Context, length time.Duration) {
	timer := time.NewTimer(length)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// remove removes the keys.
func (s *store) remove() error {
	c := s.client(0)
	defer c.close()
	if err := c.remove(); err != nil {
		return &UnusableError{s.Name, c.address, fmt.Errorf("remove /%s: %w", s.space.dir, err)}
	}
	return nil
}
