package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"
)

// Workload is the kind of request that clients send.
type Workload string

// The workloads. Throughput counts requests unless noted otherwise.
const (
	Put         Workload = "put"          // replace the value of a random key
	Get         Workload = "get"          // read a random key without a quorum
	QuorumGet   Workload = "quorum-get"   // read a random key with a quorum
	Update      Workload = "update"       // compare-and-swap one of the client's own keys (v3); counts successful swaps
	Watch       Workload = "watch"        // write one key that Load.Watchers clients watch; counts delivered events
	WatchStream Workload = "watch-stream" // like Watch, with one stream per watcher
)

// Watches reports whether w has a single writer and many watchers.
func (w Workload) Watches() bool { return w == Watch || w == WatchStream }

// needsKeys reports whether the keys must exist in advance. Put needs them so that every write replaces a value.
func (w Workload) needsKeys() bool { return !w.Watches() }

// unit returns the unit of throughput for w.
func (w Workload) unit() string {
	switch {
	case w == Update:
		return "swaps"
	case w.Watches():
		return "events"
	}
	return "ops"
}

// Load describes the requests and the duration of one measurement. Start from [DefaultLoad].
type Load struct {
	Workload Workload
	Clients  int // number of clients, each with one request in flight; ignored by the watch workloads
	Rate     int // requests per second from all clients together, or 0 for no limit

	Slices int // number of time slices per store
	Slice  time.Duration
	Warmup time.Duration // per store, before the first slice
	// Timeout limits the wait for a response after the end of a slice, and the wait for an event.
	Timeout time.Duration

	Keys, ValueBytes int
	Watchers         int // for Watch and WatchStream
}

// DefaultLoad returns a load of 64 clients that put 256-byte values for five slices of one second.
func DefaultLoad() Load {
	return Load{
		Workload: Put, Clients: 64, Slices: 5, Slice: time.Second, Warmup: time.Second, Timeout: 5 * time.Second,
		Keys: 10_000, ValueBytes: 256, Watchers: 1000,
	}
}

// name returns a name such as "put/64-clients".
func (l Load) name() string {
	if l.Workload.Watches() {
		return fmt.Sprintf("%s/%s", l.Workload, plural(l.Watchers, "watcher"))
	}
	return fmt.Sprintf("%s/%s", l.Workload, plural(l.Clients, "client"))
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1-" + noun
	}
	return fmt.Sprintf("%d-%ss", n, noun)
}

// sliceRows holds a row for each quantity that is measured in a slice.
type sliceRows struct{ rate, perCPU, p99 *Row }

func loadRows(w Workload) sliceRows {
	return sliceRows{
		rate:   &Row{Name: "throughput", Unit: w.unit() + "/s"},
		perCPU: &Row{Name: "efficiency", Unit: w.unit() + "/CPU s"},
		p99:    &Row{Name: "p99 latency", Unit: "ms"},
	}
}

// record adds the slices of each store to the rows.
func (r sliceRows) record(results [][]slice) {
	for side, slices := range results {
		for _, s := range slices {
			r.rate.add(side, s.rate())
			r.p99.add(side, s.p99)
			if s.cpu > 0 {
				r.perCPU.add(side, float64(s.count)/s.cpu.Seconds())
			}
		}
	}
}

func megabytes(bytes int64) float64 { return float64(bytes) / 1e6 }

// measure applies a load to the stores alternately and returns the slices of each. Failed requests
// do not end the measurement, but are reported in the error.
func measure(ctx context.Context, l Load, generators ...*generator) (results [][]slice, err error) {
	var pools []*pool
	for _, g := range generators {
		p := &pool{generator: g, load: l}
		defer p.close()
		pools = append(pools, p)
		if err := p.prepare(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", g.Name, err)
		}
	}
	results = make([][]slice, len(pools))
	totals := make([]tally, len(pools))
	for i := 0; i < l.Slices*len(pools) && err == nil; i++ {
		side := i % len(pools)
		var s slice
		// An interrupted slice still counts if it has completed any request.
		s, err = pools[side].run(ctx, l.Slice)
		if err == nil || s.requests > 0 {
			results[side] = append(results[side], s)
			totals[side].add(s.tally)
		}
	}
	for side, t := range totals {
		if t.failures > 0 {
			err = errors.Join(err,
				fmt.Errorf("%s: %d requests failed, for example: %w", pools[side].Name, t.failures, t.lastError))
		}
	}
	return results, err
}

// dirPrefix is the prefix of the keys of all generators.
const dirPrefix = "holdfast-bench-"

// randomDir returns a name for a directory of keys that no store uses yet.
func randomDir() string { return dirPrefix + rand.Text()[:8] }
