package shrink

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"

	"holdfast/sim"
)

// Test replays a decision log and returns the outcome. It must be safe for concurrent use. An error aborts shrinking.
type Test func(ctx context.Context, d *sim.Decisions) (TestResult, error)

// TestResult is the result of a run.
type TestResult struct {
	// Fails reports whether the run reproduced the original failure.
	Fails bool
	// Operations is the number of operations that each client started, including skipped operations (see sim.Report).
	Operations []int
}

// Shrinker minimizes decision logs.
type Shrinker struct {
	Test Test // required
	// Operations is the number of operations that each client started in the original run.
	Operations []int
	// Jobs is the number of concurrent tests. Zero means 1.
	Jobs int
	// BudgetExhausted, if set, is called before each test and reports whether the budget is exhausted. After that, only
	// the tests for Result.Needed run.
	BudgetExhausted func() bool
	// OnProgress, if set, is called after each test.
	OnProgress func(Progress)
}

// Progress is a status update from a Shrinker.
type Progress struct {
	What     string // name of the current pass
	Tests    int
	Smallest *sim.Decisions // smallest failing log so far; read-only
}

// Result holds the smallest failing log that was found.
type Result struct {
	Decisions *sim.Decisions
	Tests     int
	// Minimal reports whether nothing more can be removed. It is false if the budget ran out first.
	Minimal bool
	// Needed reports whether every remaining fault is required for the failure. If at most maxFaults remain, this is
	// checked even after the budget is exhausted.
	Needed bool
}

// maxFaults is the maximum number of faults that are tested individually after the budget is exhausted.
const maxFaults = 16

// Run shrinks a failing log without modifying d. On error, it also returns the smallest log found so far.
func (s Shrinker) Run(ctx context.Context, d *sim.Decisions) (Result, error) {
	w := &work{Shrinker: s, ctx: ctx, best: clone(d), known: map[string]TestResult{}}
	w.Jobs = max(w.Jobs, 1)
	for {
		before := w.best
		w.settle()
		if !w.stopped() {
			w.singleOperations()
		}
		if w.stopped() || w.best == before {
			return w.result()
		}
	}
}

func (w *work) result() (Result, error) {
	minimal := !w.stopped()
	needed := minimal
	if w.err == nil && !minimal && len(w.best.Faults) <= maxFaults {
		// The last removals may have made a fault unnecessary.
		w.what = "faults"
		w.spent = false
		w.BudgetExhausted = nil
		w.minimize(len(w.best.Faults), withFaults)
		needed = w.err == nil
	}
	return Result{Decisions: w.best, Tests: w.tests, Minimal: minimal, Needed: needed}, w.err
}

// settle repeats the coarse passes until none makes progress. They run before individual operations are removed, which
// could otherwise exhaust the budget.
func (w *work) settle() {
	for {
		before := w.best
		for _, p := range passes {
			w.what = p.name
			p.shrink(w)
		}
		if w.stopped() || w.best == before {
			return
		}
	}
}

// passes lists the coarse shrinking passes in the order in which they run.
var passes = []struct {
	name   string
	shrink func(*work)
}{
	{name: "faults", shrink: func(w *work) { w.minimize(len(w.best.Faults), withFaults) }},
	{name: "upgrades", shrink: func(w *work) { w.descend(fewerUpgrades) }},
	{name: "limits", shrink: func(w *work) { w.minimize(len(w.best.Plan.Limits), withLimits) }},
	{name: "special conditions", shrink: func(w *work) { w.descend(fewerFeatures) }},
	{name: "scheduling options", shrink: func(w *work) { w.descend(simplerSchedule) }},
	{name: "clients", shrink: func(w *work) { w.minimize(len(clients(w.best)), withClients) }},
	{name: "clients, using other seeds", shrink: func(w *work) { w.descend(fewerClientsReseeded) }},
	{name: "operations", shrink: func(w *work) { w.descend(fewerOperations) }},
	{name: "members", shrink: func(w *work) { w.descend(fewerMembers) }},
	{name: "time", shrink: func(w *work) { w.descend(lessTime) }},
}

func (w *work) singleOperations() {
	w.what = "individual operations"
	began := operations(w.best, w.Operations)
	w.minimize(len(began), func(d *sim.Decisions, keep []int) *sim.Decisions { return withOperations(d, began, keep) })
}

// work holds the state of one call to Run.
type work struct {
	Shrinker
	ctx   context.Context
	best  *sim.Decisions // smallest failing log so far; immutable
	what  string
	tests int
	known map[string]TestResult // cached test results; never iterated
	spent bool
	err   error
}

func (w *work) stopped() bool { return w.spent || w.err != nil }

// minimize removes as many as possible of the n parts of the best log, by delta debugging. with builds a log that
// contains only the given parts.
func (w *work) minimize(n int, with func(d *sim.Decisions, keep []int) *sim.Decisions) {
	if n == 0 {
		return
	}
	whole := w.best
	keep := make([]int, n)
	for i := range keep {
		keep[i] = i
	}
	if none := with(whole, nil); none != nil && w.first([]*sim.Decisions{none}) == 0 {
		return
	}
	for parts := min(2, n); ; {
		var without [][]int
		var candidates []*sim.Decisions
		size := (len(keep) + parts - 1) / parts
		for at := 0; at < len(keep); at += size {
			rest := slices.Delete(slices.Clone(keep), at, min(at+size, len(keep)))
			if d := with(whole, rest); d != nil {
				without = append(without, rest)
				candidates = append(candidates, d)
			}
		}
		switch i := w.first(candidates); {
		case i >= 0:
			keep = without[i]
			parts = max(parts-1, min(2, len(without[i])))
		case size == 1 || w.stopped():
			return
		default:
			parts = min(2*parts, len(keep))
		}
		if len(keep) == 0 {
			return
		}
	}
}

// descend repeatedly replaces the best log with the first failing candidate from next, until none fails.
func (w *work) descend(next func(d *sim.Decisions) []*sim.Decisions) {
	for w.first(next(w.best)) >= 0 {
	}
}

// first replaces the best log with the first failing candidate and returns its index, or -1 if none fails.
func (w *work) first(candidates []*sim.Decisions) int {
	for at := 0; at < len(candidates) && !w.stopped(); at += w.Jobs {
		some := candidates[at:min(at+w.Jobs, len(candidates))]
		for i, o := range w.test(some) {
			if o.err != nil { // results are examined in order, so that the outcome is independent of Jobs
				w.err = fmt.Errorf("shrink %s: %w", w.what, o.err)
				return -1
			}
			if o.Fails {
				w.best = some[i]
				w.Operations = o.Operations
				return at + i
			}
		}
	}
	return -1
}

// tested pairs the outcome of a test with its error.
type tested struct {
	TestResult
	err error
}

// test runs the candidates concurrently, reusing cached results.
func (w *work) test(candidates []*sim.Decisions) []tested {
	results := make([]tested, len(candidates))
	keys := make([]string, len(candidates))
	var wg sync.WaitGroup
	for i, d := range candidates {
		keys[i] = key(d)
		known, ok := w.known[keys[i]]
		results[i].TestResult = known
		if ok {
			continue
		}
		if w.spent = w.spent || w.BudgetExhausted != nil && w.BudgetExhausted(); w.spent {
			keys[i] = ""
			continue
		}
		w.tests++
		wg.Go(func() { results[i].TestResult, results[i].err = w.Test(w.ctx, d) })
	}
	wg.Wait()
	for i, d := range candidates {
		if keys[i] == "" || results[i].err != nil {
			continue
		}
		w.known[keys[i]] = results[i].TestResult
		if w.OnProgress != nil {
			smallest := w.best
			if results[i].Fails {
				smallest = d
			}
			w.OnProgress(Progress{What: w.what, Tests: w.tests, Smallest: smallest})
		}
	}
	return results
}

// key returns the cache key of a log.
func key(d *sim.Decisions) string {
	var b bytes.Buffer
	_ = d.Write(&b) // cannot fail: the log contains only numbers and strings
	return b.String()
}
