package console

import (
	"context"
	"strings"
	"sync"
	"time"

	"holdfast/httpd"
	"holdfast/kernel/tree"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

const (
	sampleInterval = 5 * time.Second
	maxSamples     = int(time.Hour / sampleInterval)
)

// Activity retains the last hour of a member's chart data, in less than 100 KiB. The zero value is empty. Its methods
// are safe for concurrent use.
type Activity struct {
	mu      sync.Mutex
	samples []sample // oldest first
}

// sample describes the interval that ends at Time. The OpenAPI document describes the fields.
type sample struct {
	Time     int64     `json:"time"`
	Requests float32   `json:"requests"`
	Writes   float32   `json:"writes"`
	Watches  uint64    `json:"watches"`
	Latency  quantiles `json:"latency_ms,omitzero"`
	Fsync    quantiles `json:"fsync_ms,omitzero"`
}

// quantiles are durations in milliseconds. They are zero if there were no observations.
type quantiles struct {
	P50 float32 `json:"p50"`
	P99 float32 `json:"p99"`
}

// Record samples the counters of a member and its server until ctx is done. It must be called at most once.
func (a *Activity) Record(ctx context.Context, m *node.Member, server *httpd.Server) {
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	// The first interval has no sample, because replaying the log would look like a burst of writes.
	var before counters
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			after := readCounters(m, server)
			a.add(&before, &after)
			before = after
		}
	}
}

// add records the difference between two readings. It leaves a gap if they are not about one interval apart, as
// happens when the process is suspended.
func (a *Activity) add(before, after *counters) {
	elapsed := after.time.Sub(before.time)
	if elapsed < sampleInterval/2 || elapsed > 2*sampleInterval {
		return
	}
	requests := after.requests.since(before.requests)
	s := sample{
		Time:     after.time.Unix(),
		Requests: float32(requests.total() / elapsed.Seconds()),
		Writes:   float32(float64(after.writes-before.writes) / elapsed.Seconds()),
		Watches:  after.watches,
		Latency:  requests.quantiles(),
		Fsync:    after.fsyncs.since(before.fsyncs).quantiles(),
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.samples) == maxSamples {
		a.samples = a.samples[1:]
	}
	a.samples = append(a.samples, s)
}

// serveActivity serves /v1/overview/activity.
func (h *handler) serveActivity(ctx *fasthttp.RequestCtx, _ *httpd.Request) {
	if err := httpd.ParametersOf(ctx.QueryArgs()).End(); err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	samples := []sample{}
	if a := h.cfg.Activity; a != nil {
		a.mu.Lock()
		samples = append(samples, a.samples...)
		a.mu.Unlock()
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, map[string]any{"interval_seconds": sampleInterval.Seconds(), "samples": samples})
}

// counters is a reading of a member's metrics. All but watches are cumulative.
type counters struct {
	time             time.Time
	writes           uint64 // operations that changed v2 or v3 keys in the whole cluster
	watches          uint64
	requests, fsyncs histogram
}

// readCounters merges the latencies of the HTTP and gRPC methods into one histogram. It omits the management methods,
// which would hide the latency that applications see.
func readCounters(m *node.Member, server *httpd.Server) counters {
	metrics := m.Metrics()
	stats := server.Stats()
	c := counters{
		time:    time.Now(),
		writes:  metrics.Operations.V3.Puts + metrics.Operations.V3.Deletes, // unlike the revision, these do not jump at a restore
		watches: metrics.Watchers + metrics.V3Watches.Now,
	}
	for _, count := range metrics.Operations.V2[tree.ActionSet:] {
		c.writes += count
	}
	c.fsyncs.add(metrics.SyncTime)
	for _, latency := range stats.Latency {
		c.requests.add(latency)
	}
	for _, method := range stats.GRPC.Methods {
		if !strings.HasPrefix(method.Name, "/etcdserverpb.Maintenance/") && !strings.HasPrefix(method.Name, "/etcdserverpb.Cluster/") {
			c.requests.add(method.Succeeded.Plus(method.Failed))
		}
	}
	return c
}

// histogram counts durations in nanoseconds. Histograms that are combined must have the same bounds.
type histogram node.Histogram

func (h *histogram) add(other node.Histogram) {
	if h.Counts == nil {
		h.Bounds = other.Bounds
		h.Counts = make([]uint64, len(other.Counts))
	}
	for i, count := range other.Counts {
		h.Counts[i] += count
	}
}

// since returns the observations that were added after an earlier reading.
func (h *histogram) since(earlier histogram) *histogram {
	difference := &histogram{Bounds: h.Bounds}
	for i, count := range h.Counts {
		difference.Counts = append(difference.Counts, count-earlier.Counts[i])
	}
	return difference
}

func (h *histogram) total() (sum float64) {
	for _, count := range h.Counts {
		sum += float64(count)
	}
	return sum
}

func (h *histogram) quantiles() quantiles {
	if h.total() == 0 {
		return quantiles{}
	}
	const millisecond = float64(time.Millisecond)
	return quantiles{P50: float32(h.quantile(0.5) / millisecond), P99: float32(h.quantile(0.99) / millisecond)}
}

// quantile estimates a quantile by linear interpolation within its bucket. The result is at most the last bound.
func (h *histogram) quantile(q float64) float64 {
	rank := q * h.total()
	lower := 0.0
	for i, upper := range h.Bounds {
		count := float64(h.Counts[i])
		if rank <= count {
			return lower + (float64(upper)-lower)*rank/count
		}
		rank -= count
		lower = float64(upper)
	}
	return lower
}
