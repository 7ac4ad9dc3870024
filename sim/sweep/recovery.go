package sweep

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"holdfast/sim"
)

// verdictSlow is the verdict of runs that have no violation, but together exceed a threshold.
const verdictSlow sim.Verdict = "slow"

// threshold holds the highest acceptable percentiles of one class of [sim.Measurements], in seconds.
type threshold struct {
	class       string
	median, p90 float64
}

// thresholds is also published in docs/reference/guarantees.md. The values are just far enough above the measured ones
// that a sweep with the minimum number of samples does not exceed them by chance.
var thresholds = []threshold{
	{class: "kill", median: 0.2, p90: 0.3},
	{class: "power-cut", median: 1.7, p90: 2},
	{class: "pause", median: 1.7, p90: 2},
	{class: "partition/isolate", median: 1.7, p90: 2},
	{class: "partition/inbound", median: 2.8, p90: 3.5},
	{class: "partition/outbound", median: 1.7, p90: 2},
	{class: "silence/all", median: 2.2, p90: 2.8},
	{class: "firewall/closed-port", median: 2.3, p90: 2.8},
	{class: "black-hole", median: 3.4, p90: 4},
	{class: "hung-disk", median: 1.9, p90: 2.2},
	{class: "slow-disk", median: 8.8, p90: 9.3},
	{class: sim.FollowerFault, median: 0.1, p90: 0.2},
	{class: sim.Restart, median: 0.2, p90: 0.3},
	{class: sim.Reconnection, median: 0.6, p90: 1.1},
	{class: sim.MajorityRecovery, median: 2, p90: 6},
	{class: sim.KeyExpiration, median: 0.5, p90: 0.6},
	{class: sim.LockHandover, median: 0.6, p90: 0.7},
	{class: sim.FailoverExpiration, median: 2.4, p90: 4.8},
}

// The numbers of samples from which a sweep checks each percentile.
const (
	medianSamples = 15
	p90Samples    = 50
)

// recoveryTimes collects the measurements of many runs. The zero value is ready to use.
type recoveryTimes struct {
	byClass map[string][]sample
}

type sample struct {
	took time.Duration
	seed Hex
}

// add adds the measurements of a run, which may be nil.
func (t *recoveryTimes) add(r *Result) {
	if r == nil {
		return
	}
	if t.byClass == nil {
		t.byClass = map[string][]sample{}
	}
	for class, times := range r.Measurements { // iteration order does not matter
		for _, took := range times {
			t.byClass[class] = append(t.byClass[class], sample{took: took, seed: r.Seed})
		}
	}
}

// percentile returns the sample of the nearest rank. The class must have samples.
func (t *recoveryTimes) percentile(class string, percent int) sample {
	samples := t.byClass[class]
	slices.SortFunc(samples, func(a, b sample) int { return cmp.Or(cmp.Compare(a.took, b.took), cmp.Compare(a.seed, b.seed)) })
	return samples[(len(samples)*percent+99)/100-1]
}

// exceeded describes the percentiles that have enough samples, and exceed their thresholds.
func (t *recoveryTimes) exceeded() []string {
	var facts []fact
	for _, row := range thresholds {
		add := func(name string, percent, minSamples int, bound float64) {
			if len(t.byClass[row.class]) >= minSamples {
				have := t.percentile(row.class, percent).took.Seconds()
				facts = append(facts, fact{name: name + " of " + row.class, have: have, bound: bound, atMost: true, unit: " s"})
			}
		}
		add("median", 50, medianSamples, row.median)
		add("90th percentile", 90, p90Samples, row.p90)
	}
	return missing(facts...)
}

// write prints a table of the classes that have enough samples for a median or, if all is set, any samples. It omits the
// percentiles for which there are too few.
func (t *recoveryTimes) write(w io.Writer, all bool) {
	rows := slices.DeleteFunc(slices.Clone(thresholds), func(row threshold) bool {
		count := len(t.byClass[row.class])
		return count == 0 || count < medianSamples && !all
	})
	if len(rows) == 0 {
		return
	}
	const format = "%-22s %7v  %-18s  %-15s  %s\n"
	fmt.Fprintf(w, format, "recovery in seconds", "samples", "median (threshold)", "p90 (threshold)", "worst (seed)")
	for _, row := range rows {
		count := len(t.byClass[row.class])
		cell := func(percent, minSamples int, bound float64) string {
			if count < minSamples {
				return "-"
			}
			return fmt.Sprintf("%.2f (%g)", t.percentile(row.class, percent).took.Seconds(), bound)
		}
		worst := t.percentile(row.class, 100)
		fmt.Fprintf(w, format, row.class, count, cell(50, medianSamples, row.median), cell(90, p90Samples, row.p90),
			fmt.Sprintf("%.2f (%#x)", worst.took.Seconds(), uint64(worst.seed)))
	}
}
