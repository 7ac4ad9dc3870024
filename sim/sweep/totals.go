package sweep

import (
	"fmt"
	"io"
	"slices"
	"time"

	"holdfast/sim"
	"holdfast/sim/fault"
)

// totals aggregates the results of a sweep.
type totals struct {
	passed, failing int
	// undecided counts seeds for which a checker timed out and no violation was found. They do not count as passed.
	undecided   int
	virtual     time.Duration
	cpu         time.Duration
	faultRunCPU time.Duration // the part of cpu that fault runs used

	ok, failed, unknown   int
	checks, checkTimeouts int
	faults                map[string]int // number of faults that happened, by fault.Fault.Name
	leaderChanges         []int          // one entry per seed that produced a report
	// Number of seeds in which each event occurred at least once.
	installs, lossyPowerCuts, wrappedWatches, lateExpiries int
	probes                                                 probes

	times   recoveryTimes
	checked propertyCounts
}

// add records the outcome of one seed. A seed without a report counts as failed.
func (t *totals) add(o *runResult) {
	t.cpu += o.cpu
	if o.scenario.IsFaultRun() {
		t.faultRunCPU += o.cpu
	}
	switch {
	case o.verdict() == sim.VerdictOK:
		t.passed++
	case o.undecided():
		t.undecided++
	default:
		t.failing++
	}
	r := o.report
	if r == nil {
		return
	}
	t.times.add(r)
	if t.checked == nil {
		t.checked = propertyCounts{}
	}
	t.checked.add(r.Passed)
	t.virtual += time.Duration(r.VirtualNanos)
	t.ok += r.OK
	t.failed += r.Failed
	t.unknown += r.Unknown
	t.checks += r.Checks
	t.checkTimeouts += r.CheckTimeouts
	if t.faults == nil {
		t.faults = map[string]int{}
	}
	for kind, n := range r.Counts.Faults { // iteration order does not matter
		t.faults[kind] += n
	}
	t.leaderChanges = append(t.leaderChanges, r.Stats.LeaderChanges)
	once := func(counter *int, n int) {
		if n > 0 {
			*counter++
		}
	}
	once(&t.installs, r.Stats.Installs)
	once(&t.lossyPowerCuts, r.Stats.LossyPowerCuts)
	once(&t.wrappedWatches, r.Stats.WrappedWatches)
	once(&t.lateExpiries, r.Stats.LateExpiries)
	if t.probes == nil {
		t.probes = probes{}
	}
	t.probes.add(uint64(r.Seed), r.Probes)
}

func (t *totals) played() int { return t.passed + t.failing + t.undecided }

// speed returns the virtual seconds per CPU second.
func (t *totals) speed() float64 { return ratio(t.virtual.Seconds(), t.cpu.Seconds()) }

func (t *totals) medianLeaderChanges() float64 {
	if len(t.leaderChanges) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(t.leaderChanges))
	return float64(sorted[(len(sorted)-1)/2]+sorted[len(sorted)/2]) / 2
}

func ratio(part, whole float64) float64 {
	if whole == 0 {
		return 0
	}
	return part / whole
}

// percent returns part as a percentage of whole.
func percent(part, whole int) float64 { return 100 * ratio(float64(part), float64(whole)) }

// fact is a sweep statistic and the minimum or maximum that it must satisfy.
type fact struct {
	name        string
	have, bound float64
	atMost      bool
	unit        string
}

func (f fact) holds() bool {
	if f.atMost {
		return f.have <= f.bound
	}
	return f.have >= f.bound
}

// requiredFrom is the minimum number of seeds for which the coverage requirements are checked.
const requiredFrom = 20

// facts returns the coverage requirements, which ensure that a passing sweep has exercised rare events.
func (t *totals) facts() []fact {
	seeds := len(t.leaderChanges)
	all := t.ok + t.failed + t.unknown
	share := func(name string, n int) fact {
		return fact{name: "seeds with " + name, have: percent(n, seeds), bound: 10, unit: " %"}
	}
	return []fact{
		{name: "median leader changes per seed", have: t.medianLeaderChanges(), bound: 2},
		share("a snapshot install", t.installs),
		share("a power cut that lost unsynced bytes", t.lossyPowerCuts),
		share("an event history overflow during a watch", t.wrappedWatches),
		share("an expiration across a failover", t.lateExpiries),
		{name: "operations ok", have: percent(t.ok, all), bound: 60, unit: " %"},
		{name: "operations unknown", have: percent(t.unknown, all), bound: 20, atMost: true, unit: " %"},
	}
}

// decided returns the limit on undecided seeds. Unlike the coverage requirements, it applies to every sweep, because an
// undecided seed proves nothing.
func (t *totals) decided() fact {
	return fact{name: "seeds undecided", have: percent(t.undecided, t.played()), bound: 1, atMost: true, unit: " %"}
}

// missing describes the requirements that are not met.
func missing(facts ...fact) []string {
	var out []string
	for _, f := range facts {
		if f.holds() {
			continue
		}
		word := "least"
		if f.atMost {
			word = "most"
		}
		out = append(out, fmt.Sprintf("%s: %.1f%s; expected at %s %g%s", f.name, f.have, f.unit, word, f.bound, f.unit))
	}
	return out
}

// summary describes the totals in one line.
func (t *totals) summary() string {
	return Summary(t.ok+t.failed+t.unknown, t.faults, t.virtual)
}

// Summary describes the extent of one or more runs in one line. faults holds the number of faults of each kind.
func Summary(operations int, faults map[string]int, virtual time.Duration) string {
	return fmt.Sprintf("simulated %v with %s and %s",
		virtual.Round(time.Second), plural(operations, "operation"), plural(sum(faults), "fault"))
}

// plural formats a count with a regular noun.
func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// write writes the table of totals.
func (t *totals) write(w io.Writer) {
	row := func(name, format string, args ...any) {
		fmt.Fprintf(w, "%-48s "+format+"\n", append([]any{name}, args...)...)
	}
	row("seeds", "%d run, %d passed, %d failed, %d undecided", t.played(), t.passed, t.failing, t.undecided)
	row("virtual time", "%v", t.virtual.Round(time.Second))
	row("CPU time", "%v, %.0f %% in fault runs", t.cpu.Round(100*time.Millisecond), 100*ratio(t.faultRunCPU.Seconds(), t.cpu.Seconds()))
	row("virtual s per CPU s", "%.1f", t.speed())
	all := t.ok + t.failed + t.unknown
	changes := 0
	row("operations", "%d: %d ok (%.1f %%), %d failed (%.1f %%), %d unknown (%.1f %%)", all,
		t.ok, percent(t.ok, all), t.failed, percent(t.failed, all), t.unknown, percent(t.unknown, all))
	row("operations per CPU s", "%.0f", ratio(float64(all), t.cpu.Seconds()))
	row("checks", "%d, %d timed out (%.1f %%)", t.checks, t.checkTimeouts, percent(t.checkTimeouts, t.checks))
	for _, n := range t.leaderChanges {
		changes += n
	}
	row("leader changes", "%d, median %.1f per seed", changes, t.medianLeaderChanges())
	for _, f := range t.facts()[1:5] {
		row(f.name, "%.1f %%", f.have)
	}
	row("faults that happened", "%d", sum(t.faults))
	for _, name := range variants() {
		row("  "+name, "%d", t.faults[name])
	}
}

// variants returns every name that a fault can have.
func variants() (names []string) {
	for _, spec := range fault.Specs() {
		names = append(names, spec.Names()...)
	}
	return names
}

// missingVariants returns an error message for each variant that never happened.
func (t *totals) missingVariants() (messages []string) {
	for _, name := range variants() {
		if t.faults[name] == 0 {
			messages = append(messages, fmt.Sprintf("fault %s never happened; run more seeds", name))
		}
	}
	return messages
}

// variantSummary describes in one line how many variants happened.
func (t *totals) variantSummary() string {
	all := variants()
	if missing := len(t.missingVariants()); missing > 0 {
		return fmt.Sprintf("%d of %d fault variants happened", len(all)-missing, len(all))
	}
	rarest := slices.MinFunc(all, func(a, b string) int { return t.faults[a] - t.faults[b] })
	return fmt.Sprintf("all %d fault variants happened; the rarest, %s, happened %s", len(all), rarest, plural(t.faults[rarest], "time"))
}
