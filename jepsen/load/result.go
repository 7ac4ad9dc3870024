package load

import (
	"fmt"
	"math"
	"time"

	"holdfast/jepsen/figures"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Report is the result of one call.
type Report struct {
	// Version is the version of this program.
	Version  string    `json:"holdfast"`
	Started  time.Time `json:"started"`
	Settings Settings  `json:"settings"`
	// Interrupted says that the call was stopped early. The last run may have fewer slices, and
	// runs may be missing.
	Interrupted bool  `json:"interrupted"`
	Runs        []Run `json:"runs"`
}

// Settings are the options that all runs share.
type Settings struct {
	Rate          int     `json:"rate,omitempty"` // requests a second; 0: as many as are answered
	Slices        int     `json:"slices"`
	SliceSeconds  float64 `json:"slice_seconds"`
	WarmupSeconds float64 `json:"warmup_seconds"`
	ValueBytes    int     `json:"value_bytes"`
	Keys          int     `json:"keys"`
	HotKeys       int     `json:"hot_keys"`
	Watchers      int     `json:"watchers"`
	WatchMode     string  `json:"watch_mode"`
	TTLSeconds    int     `json:"ttl_seconds"`
	ReadPercent   int     `json:"read_percent"`
}

// Run is the result of one workload with one number of connections against all targets.
type Run struct {
	Workload Workload `json:"workload"`
	// Connections is the number per target; for Watch it is 1, the writer.
	Connections int `json:"connections"`
	// Counts is the unit of the rates: ops, wins or events.
	Counts  string   `json:"counts"`
	Targets []Result `json:"targets"`
	Ratios  []Ratio  `json:"ratios"`
}

// Result is the result of one target in a run. Values that were not measured are nil.
type Result struct {
	Target    string   `json:"target"`
	Addresses []string `json:"addresses"`
	// Count is the total in the unit of the run. Operations counts all successful requests; for
	// Watch, the writes.
	Count       int64   `json:"count"`
	Operations  int64   `json:"operations"`
	Errors      int64   `json:"errors"`
	ErrorSample string  `json:"error_sample,omitempty"`
	Seconds     float64 `json:"seconds"` // in slices
	// PerSecond is the spread of the slices' rates.
	PerSecond figures.Spread `json:"per_second"`
	// Latency is that of operations; for Watch, the time from sending the write until each
	// watcher has the event.
	Latency Latency `json:"latency_ms"`
	// CPUSeconds is the server's CPU time during the slices, PerCPUSecond the rate per second
	// of it, and RSSBytes the highest resident memory at the end of a slice.
	CPUSeconds   *float64 `json:"server_cpu_seconds,omitempty"`
	PerCPUSecond *float64 `json:"per_server_cpu_second,omitempty"`
	RSSBytes     *int64   `json:"server_rss_bytes,omitempty"`
	// GeneratorCPUSeconds is the CPU time of this program during the slices. If it is close to
	// that of all free cores, the generator is the bottleneck.
	GeneratorCPUSeconds *float64 `json:"generator_cpu_seconds,omitempty"`
	Slices              []Slice  `json:"slices"`
}

// Slice is one turn of a target.
type Slice struct {
	Seconds    float64  `json:"seconds"`
	Count      int64    `json:"count"`
	Errors     int64    `json:"errors"`
	CPUSeconds *float64 `json:"server_cpu_seconds,omitempty"`
	P99Millis  float64  `json:"p99_ms"`
}

func (s Slice) rate() float64 { return float64(s.Count) / s.Seconds }

// perCPU returns the rate per second of CPU time. ok is false if the CPU time is unknown or too
// short.
func (s Slice) perCPU() (float64, bool) {
	if s.CPUSeconds == nil || *s.CPUSeconds <= 0 {
		return 0, false
	}
	return float64(s.Count) / *s.CPUSeconds, true
}

// Ratio compares the first target of a run with another one, by pairs of slices. Above 1 the
// first one was faster.
type Ratio struct {
	Of        string          `json:"of"`
	Over      string          `json:"over"`
	PerSecond *figures.Spread `json:"per_second,omitempty"`
	PerCPU    *figures.Spread `json:"per_server_cpu_second,omitempty"`
	// P99 compares the latencies that 99 % of the operations did not exceed: below 1 the first target was faster.
	P99   *figures.Spread `json:"p99,omitempty"`
	Pairs []float64       `json:"pairs"` // ratios of the rates, in the order of the slices
}

// ratioOf compares the slices of two targets. It ignores slices without a partner, and pairs in
// which the other target did nothing.
func ratioOf(first, other Result) Ratio {
	r := Ratio{Of: first.Target, Over: other.Target, Pairs: []float64{}}
	var cpu, p99 []float64
	for i := range min(len(first.Slices), len(other.Slices)) {
		a, b := first.Slices[i], other.Slices[i]
		if b.Count == 0 {
			continue
		}
		r.Pairs = append(r.Pairs, a.rate()/b.rate())
		if b.P99Millis > 0 {
			p99 = append(p99, a.P99Millis/b.P99Millis)
		}
		ofA, okA := a.perCPU()
		ofB, okB := b.perCPU()
		if okA && okB {
			cpu = append(cpu, ofA/ofB)
		}
	}
	r.PerSecond, r.PerCPU, r.P99 = figures.SpreadOf(r.Pairs), figures.SpreadOf(cpu), figures.SpreadOf(p99)
	return r
}

// Latency has percentiles in milliseconds, and the curve for the chart.
type Latency struct {
	P50   float64 `json:"p50"`
	P90   float64 `json:"p90"`
	P99   float64 `json:"p99"`
	P999  float64 `json:"p99.9"`
	Max   float64 `json:"max"`
	Curve []Point `json:"curve"`
}

// Point is a point of the latency curve: Percentile percent of the operations took at most
// Millis.
type Point struct {
	Percentile float64 `json:"percentile"`
	Millis     float64 `json:"ms"`
}

const (
	// longestMicros is the longest latency that is recorded exactly. Longer ones count as this
	// one.
	longestMicros = 100_000_000
	// latencyDigits is the precision of latencies in decimal digits.
	latencyDigits = 3
	// curveSteps is the number of points from one nine to the next, for example from 90 % to 99
	// %.
	curveSteps = 10
)

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, longestMicros, latencyDigits)
}

// record records a latency.
func record(h *hdrhistogram.Histogram, d time.Duration) {
	// This fails only for a value out of range.
	_ = h.RecordValue(min(max(d.Microseconds(), 0), longestMicros))
}

func latencyOf(h *hdrhistogram.Histogram) Latency {
	at := func(percentile float64) float64 { return float64(h.ValueAtPercentile(percentile)) / 1000 }
	l := Latency{P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: float64(h.Max()) / 1000, Curve: []Point{}}
	// The curve ends where less than one operation is slower. It does not begin at 0 %, because the
	// fastest operation is of no interest.
	for step := 1; ; step++ {
		beyond := math.Pow(10, -float64(step)/curveSteps)
		if beyond*float64(h.TotalCount()) < 1 {
			return l
		}
		percentile := math.Round((1-beyond)*1e8) / 1e6
		l.Curve = append(l.Curve, Point{Percentile: percentile, Millis: at(percentile)})
	}
}

// Floor has the required ratios. 0 means no requirement.
type Floor struct {
	PerSecond float64 // lowest accepted median ratio of rates
	PerCPU    float64 // lowest accepted median ratio of rates per second of server CPU time
}

// Misses returns a text for each ratio of a report that is below the floor. A ratio that could
// not be measured is a miss too.
func (f Floor) Misses(r Report) []string {
	var misses []string
	check := func(run Run, ratio Ratio, what string, got *figures.Spread, least float64) {
		at := fmt.Sprintf("%s: %s/%s, %s", run.Title(), ratio.Of, ratio.Over, what)
		switch {
		case least == 0:
		case got == nil:
			misses = append(misses, at+": nothing to compare")
		case got.Median < least:
			misses = append(misses, fmt.Sprintf("%s: the median ratio %.3f is below %.3f", at, got.Median, least))
		}
	}
	for _, run := range r.Runs {
		for _, ratio := range run.Ratios {
			check(run, ratio, run.Counts+" per second", ratio.PerSecond, f.PerSecond)
			check(run, ratio, run.Counts+" per server CPU second", ratio.PerCPU, f.PerCPU)
		}
	}
	if r.Interrupted && f != (Floor{}) {
		misses = append(misses, "interrupted before the measurement was complete")
	}
	return misses
}

// Title returns a short name of the run.
func (r Run) Title() string {
	if r.Workload == Watch {
		return string(r.Workload)
	}
	if r.Connections == 1 {
		return string(r.Workload) + ", 1 connection"
	}
	return fmt.Sprintf("%s, %d connections", r.Workload, r.Connections)
}
