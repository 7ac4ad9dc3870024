package sweep

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
)

// passedRun returns a passing outcome in which every rare event occurred.
func passedRun(seed uint64) runResult {
	return runResult{
		scenario: Scenario{Options: plan.Options{Seed: seed, Nodes: 3, Duration: time.Minute}, Module: "m.wasm"},
		cpu:      5 * time.Second,
		report: &Result{
			Seed: Hex(seed), Verdict: sim.VerdictOK, OK: 80, Failed: 15, Unknown: 5, Checks: 9,
			Stats:        sim.Stats{LeaderChanges: 3, Installs: 2, LossyPowerCuts: 1, WrappedWatches: 4, LateExpiries: 1},
			Counts:       sim.Counts{Faults: map[string]int{"kill": 2, "pause": 1}},
			VirtualNanos: int64(time.Minute),
		},
	}
}

// undecided returns an outcome in which a checker timed out.
func undecided(seed uint64) runResult {
	o := passedRun(seed)
	o.report.Verdict = sim.VerdictTimeout
	o.report.Fired = sim.FiredLimit
	o.report.CheckTimeouts = 1
	o.report.Detail = "no verdict in time by: linearizable"
	return o
}

// failedRun returns an outcome in which a checker found a violation.
func failedRun(seed uint64, verdict sim.Verdict) runResult {
	o := passedRun(seed)
	o.report.Verdict = verdict
	o.report.Fired = "order"
	o.report.Detail = "checker order:\n  lost"
	return o
}

func TestSweepTotalsAddUpRunResults(t *testing.T) {
	var all totals
	for _, o := range []runResult{
		passedRun(1), passedRun(2), failedRun(3, sim.VerdictSafety),
		{cpu: time.Second, err: errors.New("killed")},
		{report: &Result{Verdict: verdictFailed}},
	} {
		all.add(&o)
	}
	assert.Equal(t, 2, all.passed)
	assert.Equal(t, 3, all.failing)
	assert.Equal(t, 3*time.Minute, all.virtual)
	assert.Equal(t, 16*time.Second, all.cpu)
	assert.Equal(t, []int{3, 3, 3, 0}, all.leaderChanges)
	assert.Equal(t, 3, all.installs)
	assert.Equal(t, map[string]int{"kill": 6, "pause": 3}, all.faults)
	assert.InDelta(t, 180.0/16, all.speed(), 1e-9)

	var b bytes.Buffer
	all.write(&b)
	for _, want := range []string{
		"5 run, 2 passed, 3 failed", "240 ok (80.0 %)", "9, median 3.0 per seed", "75.0 %", "  kill ",
	} {
		assert.Contains(t, b.String(), want)
	}
	b.Reset()
	(&totals{}).write(&b)
	assert.NotContains(t, b.String(), "NaN", "of nothing too")
}

func TestMedianLeaderChanges(t *testing.T) {
	for want, list := range map[float64][]int{0: nil, 3: {3}, 2.5: {4, 1, 3, 2}, 2: {9, 2, 0}} {
		assert.InDelta(t, want, (&totals{leaderChanges: list}).medianLeaderChanges(), 0, "%v", list)
	}
}

// Every requirement is checked separately, and its bound is inclusive.
func TestSweepRequirementsHaveInclusiveBounds(t *testing.T) {
	enough := func() totals {
		return totals{
			passed: 20, ok: 60, failed: 20, unknown: 20, checks: 100, checkTimeouts: 1,
			leaderChanges: []int{2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0},
			installs:      2, lossyPowerCuts: 2, wrappedWatches: 2, lateExpiries: 2,
		}
	}
	held := func(t *totals) []string { return missing(append(t.facts(), t.decided())...) }
	all := enough()
	assert.Empty(t, held(&all))
	for want, spoil := range map[string]func(*totals){
		"median leader changes per seed: 1.0; expected at least 2": func(t *totals) {
			t.leaderChanges[0] = 0
		},
		"seeds with a snapshot install: 5.0 %; expected at least 10 %": func(t *totals) {
			t.installs = 1
		},
		"seeds with a power cut that lost unsynced bytes: 5.0 %; expected at least 10 %": func(t *totals) {
			t.lossyPowerCuts = 1
		},
		"seeds with an event history overflow during a watch: 0.0 %; expected at least 10 %": func(t *totals) {
			t.wrappedWatches = 0
		},
		"seeds with an expiration across a failover: 5.0 %; expected at least 10 %": func(t *totals) {
			t.lateExpiries = 1
		},
		"operations ok: 59.0 %; expected at least 60 %": func(t *totals) {
			t.ok = 59
			t.failed = 21
		},
		"operations unknown: 21.0 %; expected at most 20 %": func(t *totals) {
			t.unknown = 21
			t.failed = 19
		},
		"seeds undecided: 4.8 %; expected at most 1 %": func(t *totals) { t.undecided = 1 },
	} {
		all := enough()
		spoil(&all)
		assert.Equal(t, []string{want}, held(&all))
	}
}

func TestProgressLineShowsSeedsAndFailures(t *testing.T) {
	var all totals
	assert.Equal(t, "[....................] 0/8 seeds, 0 failed, 0 faults, 0s",
		all.line(8, 0))
	first := failedRun(0x1f, sim.VerdictSafety)
	for _, o := range []runResult{passedRun(1), passedRun(2), first} {
		all.add(&o)
	}
	assert.Equal(t,
		"[#######.............] 3/8 seeds, 1 failed, 9 faults, 10s",
		all.line(8, 10*time.Second))
}

// On a terminal, the status line is redrawn. Otherwise, new lines are printed at a limited rate.
func TestProgressIsRedrawnOnlyOnTerminal(t *testing.T) {
	var b bytes.Buffer
	p := newProgress(&b)
	assert.False(t, p.terminal)
	p.show("soon")
	p.clear()
	assert.Empty(t, b.String())
	p.shown = p.shown.Add(-plainEvery)
	p.show("later")
	p.show("at once")
	assert.Equal(t, "later\n", b.String())

	b.Reset()
	p = &progress{w: &b, terminal: true, columns: 4}
	p.show("one")
	p.show("two is too long")
	p.clear()
	p.clear()
	assert.Equal(t, clearLine+"one"+clearLine+"two"+clearLine, b.String())
}
