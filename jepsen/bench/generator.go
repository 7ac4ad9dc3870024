package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"

	"holdfast/jepsen/process"
)

const (
	keysPerDir = 100
	// fillClients is the number of clients that write the initial keys.
	fillClients = 256
	// ownKeys is the number of keys that each client of the Update workload writes. It is small enough for the warm-up
	// to read the index of each.
	ownKeys = 16
	// errorBackoff keeps a client from flooding a store that rejects its requests.
	errorBackoff = 10 * time.Millisecond
	// maxIdle is how long a pool may be idle before it reconnects. Some servers close idle connections, which must not
	// count as a failure.
	maxIdle = time.Minute
	// maxLatencyMicros is the limit of the histograms. Longer latencies are recorded as this value.
	maxLatencyMicros = 100_000_000
)

// A generator owns a directory of keys in one store.
type generator struct {
	Target
	dir string
}

func newGenerator(t Target) *generator { return &generator{Target: t, dir: randomDir()} }

// fill creates the keys of l.
func (g *generator) fill(ctx context.Context, l Load) error {
	clients := g.clients(min(fillClients, l.Keys), l)
	for _, c := range clients {
		defer c.close()
	}
	err := forEach(ctx, clients, l.Keys, 0, func(c *client, n int) error {
		c.setDeadline(time.Now().Add(l.Timeout))
		return c.put(c.key(n), c.nextValue())
	})
	if err != nil {
		return fmt.Errorf("create keys: %w", err)
	}
	return nil
}

// forEach calls f for each n from 0 to count-1, with one goroutine per caller, and stops at the first error. rate
// limits the total number of calls per second unless it is 0.
func forEach[C any](ctx context.Context, callers []C, count, rate int, f func(caller C, n int) error) error {
	var next atomic.Int64
	start := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range callers {
		group.Go(func() error {
			for ctx.Err() == nil {
				n := int(next.Add(1)) - 1
				if n >= count {
					break
				}
				if rate > 0 {
					due := start.Add(time.Duration(n) * time.Second / time.Duration(rate))
					if err := sleep(ctx, time.Until(due)); err != nil {
						return err
					}
				}
				if err := f(c, n); err != nil {
					return err
				}
			}
			return ctx.Err()
		})
	}
	return group.Wait()
}

// cpuTime returns the total CPU time of the store's processes.
func (t Target) cpuTime() (sum time.Duration, err error) {
	for _, pid := range t.PIDs {
		u, err := process.UsageOf(pid)
		if err != nil {
			return sum, err
		}
		sum += u.CPU
	}
	return sum, nil
}

// A client generates the requests of a load on one session.
type client struct {
	session
	number  int // position among the clients of the load
	dir     string
	load    Load
	random  *rand.Rand
	name    []byte // buffer reused for key names
	value   []byte
	puts    uint64
	indexes map[int]uint64 // the last known index of each swapped key
}

// clients returns count clients, which must be closed together.
func (g *generator) clients(count int, l Load) (list []*client) {
	for n, s := range g.sessions(count, l.Timeout) {
		list = append(list, g.newClient(s, n, l))
	}
	return list
}

func (g *generator) newClient(s session, n int, l Load) *client {
	c := &client{
		session: s, number: n, dir: g.dir, load: l,
		random: rand.New(rand.NewPCG(uint64(n), 0)), value: make([]byte, l.ValueBytes), indexes: map[int]uint64{},
	}
	const alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	for i := range c.value {
		c.value[i] = alphabet[c.random.IntN(len(alphabet))]
	}
	return c
}

// path returns dir, infix and the zero-padded n. The result is valid until the next call.
func (c *client) path(infix string, n, width int) []byte {
	c.name = appendPadded(append(append(c.name[:0], c.dir...), infix...), n, width)
	return c.name
}

func (c *client) key(n int) []byte {
	c.name = appendPadded(append(c.path("/d", n/keysPerDir, 6), "/k"...), n, 8)
	return c.name
}

func (c *client) watchedKey() []byte { return c.path("/watched", 0, 0) }

func appendPadded(dst []byte, n, width int) []byte {
	dst = append(dst, "00000000"[:width]...)
	for i := len(dst) - 1; i >= len(dst)-width; i, n = i-1, n/10 {
		dst[i] += byte(n % 10)
	}
	return dst
}

// nextValue returns a value that differs from the previous one.
func (c *client) nextValue() []byte {
	c.puts++
	for i := range min(8, len(c.value)) {
		c.value[i] = "0123456789abcdef"[c.puts>>(4*i)&15]
	}
	return c.value
}

// request sends one request and reports whether it counts toward the rate. A failed compare-and-swap does not.
func (c *client) request() (counts bool, err error) {
	switch w, n := c.load.Workload, c.random.IntN(c.load.Keys); {
	case w == Update: // the clients' keys are spread evenly over all keys
		return c.swapKey((c.number*ownKeys + n%ownKeys) * c.load.Keys / (c.load.Clients * ownKeys))
	case w == Put:
		return true, c.put(c.key(n), c.nextValue())
	default:
		return true, c.get(c.key(n), w == QuorumGet)
	}
}

func (c *client) swapKey(n int) (swapped bool, err error) {
	index := c.indexes[n]
	if index == 0 {
		if index, err = c.index(c.key(n)); err != nil {
			return false, err
		}
	}
	c.indexes[n], swapped, err = c.session.(*grpcSession).swap(c.key(n), c.nextValue(), index)
	return swapped, err
}

// A tally counts the results of requests.
type tally struct {
	count     int64 // completed operations, swaps or events; see Workload.unit
	requests  int64 // successful requests; for the watch workloads, successful writes
	failures  int64
	lastError error
}

func (t *tally) add(u tally) {
	t.count += u.count
	t.requests += u.requests
	t.failures += u.failures
	if u.lastError != nil {
		t.lastError = u.lastError
	}
}

func (t *tally) fail(err error) {
	t.add(tally{failures: 1, lastError: err})
	time.Sleep(errorBackoff)
}

// A slice is the result of one time slice.
type slice struct {
	tally
	elapsed, cpu time.Duration // cpu is 0 if the processes are unknown
	p50, p99     float64       // latency in milliseconds
}

func (s slice) rate() float64 { return float64(s.count) / s.elapsed.Seconds() }

// A pool is the set of clients that apply one load to one store.
type pool struct {
	*generator
	load      Load
	clients   []*client
	latencies []*hdrhistogram.Histogram // one per client
	watchers  *watchers
	lastUsed  time.Time
}

// prepare creates the keys and warms up.
func (p *pool) prepare(ctx context.Context) error {
	if p.load.Workload.needsKeys() {
		if err := p.fill(ctx, p.load); err != nil {
			return err
		}
	}
	if p.load.Warmup == 0 {
		return nil
	}
	_, err := p.run(ctx, p.load.Warmup)
	return err
}

func (p *pool) open() {
	n := p.load.Clients
	if p.load.Workload.Watches() {
		n = 1
	}
	p.clients = p.generator.clients(n, p.load)
	for range n {
		p.latencies = append(p.latencies, newHistogram())
	}
}

func (p *pool) close() {
	p.stopWatchers()
	for _, c := range p.clients {
		c.close()
	}
	p.clients = nil
	p.latencies = nil
}

func (p *pool) setDeadline(at time.Time) {
	for _, c := range p.clients {
		c.setDeadline(at)
	}
}

// run generates load for one slice. Failed requests are counted in the result.
func (p *pool) run(ctx context.Context, length time.Duration) (s slice, err error) {
	if time.Since(p.lastUsed) > maxIdle {
		p.close()
		p.open()
	}
	before, err := p.cpuTime()
	if err != nil {
		return s, err
	}
	start := time.Now()
	if p.load.Workload.Watches() {
		s.tally = p.runWatchers(ctx, length)
	} else {
		s.tally = p.runClients(ctx, length)
	}
	p.lastUsed = time.Now()
	s.elapsed = time.Since(start)
	after, err := p.cpuTime()
	if err != nil {
		return slice{}, err
	}
	s.cpu = after - before
	all := newHistogram()
	for _, h := range p.latencies {
		all.Merge(h)
		h.Reset()
	}
	s.p50 = float64(all.ValueAtPercentile(50)) / 1000
	s.p99 = float64(all.ValueAtPercentile(99)) / 1000
	return s, ctx.Err()
}

// runClients runs the clients for the length of a slice.
func (p *pool) runClients(ctx context.Context, length time.Duration) (sum tally) {
	p.setDeadline(time.Time{})
	running, cancel := context.WithTimeout(ctx, length)
	var watchdog, group sync.WaitGroup
	defer watchdog.Wait()
	defer cancel()
	watchdog.Go(func() {
		<-running.Done()
		p.setDeadline(time.Now().Add(p.load.Timeout))
	})
	tallies := make([]tally, len(p.clients))
	if rate := p.load.Rate; rate > 0 {
		count := max(1, int(length.Seconds()*float64(rate)))
		// The only possible error is that of ctx, which the caller reports.
		_ = forEach(ctx, p.clients, count, rate, func(c *client, _ int) error {
			c.timeRequest(&tallies[c.number], p.latencies[c.number])
			return nil
		})
	} else {
		for i, c := range p.clients {
			group.Go(func() { tallies[i] = c.run(running, p.latencies[i]) })
		}
		group.Wait()
	}
	for _, t := range tallies {
		sum.add(t)
	}
	return sum
}

// run sends requests back to back until ctx is done, and always at least one.
func (c *client) run(ctx context.Context, latency *hdrhistogram.Histogram) (t tally) {
	for more := true; more; more = ctx.Err() == nil {
		c.timeRequest(&t, latency)
	}
	return t
}

// timeRequest sends one request and records its result.
func (c *client) timeRequest(t *tally, latency *hdrhistogram.Histogram) {
	start := time.Now()
	counts, err := c.request()
	if err != nil {
		t.fail(err)
		return
	}
	record(latency, time.Since(start))
	t.requests++
	if counts {
		t.count++
	}
}

func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, maxLatencyMicros, 3) }

func record(h *hdrhistogram.Histogram, d time.Duration) {
	_ = h.RecordValue(min(max(d.Microseconds(), 0), maxLatencyMicros)) // cannot fail, because the value is clamped
}
