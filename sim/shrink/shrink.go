package shrink

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"

	"holdfast/sim"
)

// Test runs decisions and returns the result. It is called by several goroutines at a time. An
// error ends the shrinking.
type Test func(ctx context.Context, d *sim.Decisions) (Outcome, error)

// Outcome is the result of a run.
type Outcome struct {
	// Fails reports whether it failed like the first one.
	Fails bool
	// Operations has the number of operations that each client began, including those that the plan
	// leaves out (see sim.Report).
	Operations []int
	// Faults has the faults of the log with the members that they struck; nil: as in the log.
	Faults []sim.Fault
}

// Shrinker describes how to make a log smaller.
type Shrinker struct {
	Test Test // required
	// Operations has the number of operations that each client began when the log was run.
	Operations []int
	// Jobs is the number of tests that run at a time; 0: one.
	Jobs int
	// Spent, if set, is called before each test. Once it returns true no new test starts. The
	// exception are tests whether each fault is needed, if there are few (see Result.Needed).
	Spent func() bool
	// Tell, if set, is called after each test.
	Tell func(Progress)
}

// Progress is the state of the shrinking.
type Progress struct {
	What     string // what is being removed
	Tests    int
	Smallest *sim.Decisions // must not be changed
}

// Result is the smallest log that was found.
type Result struct {
	Decisions *sim.Decisions
	Tests     int
	// Minimal reports that nothing more can be removed. If it is false the budget was spent before
	// that was known.
	Minimal bool
	// Needed reports that without any one of its faults the log does not fail. If at most
	// mostFaults are left this is tested even if the budget is spent.
	Needed bool
}

// mostFaults is the maximum number of faults that are tested one by one after the budget is spent.
const mostFaults = 16

// Run shrinks a log that fails. If it returns an error the result is the smallest log until then.
// The given log is not changed.
func (s Shrinker) Run(ctx context.Context, d *sim.Decisions) (Result, error) {
	w := &work{Shrinker: s, ctx: ctx, best: clone(d), known: map[string]Outcome{}}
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
	if w.err == nil && !minimal && len(w.best.Faults) <= mostFaults {
		// The last removals may have made a fault unnecessary.
		w.what, w.spent, w.Spent = "faults", false, nil
		w.minimise(len(w.best.Faults), withFaults)
		needed = w.err == nil
	}
	return Result{Decisions: w.best, Tests: w.tests, Minimal: minimal, Needed: needed}, w.err
}

// settle repeats all passes until none of them makes the log smaller. They remove much at a time,
// single operations little. While there are many of those they would use up the budget.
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

// passes lists the ways to make a log smaller in the order in which they are tried, except for
// single operations.
var passes = []struct {
	name   string
	shrink func(*work)
}{
	{"faults", func(w *work) { w.minimise(len(w.best.Faults), withFaults) }},
	{"upgrades", func(w *work) { w.descend(fewerUpgrades) }},
	{"limits", func(w *work) { w.minimise(len(w.best.Plan.Limits), withLimits) }},
	{"special conditions", func(w *work) { w.descend(plainer) }},
	{"scheduling options", func(w *work) { w.descend(simplerSchedule) }},
	{"clients", func(w *work) { w.minimise(len(clients(w.best)), withClients) }},
	{"clients, using other seeds", func(w *work) { w.descend(fewerClientsRedrawn) }},
	{"operations", func(w *work) { w.descend(fewerOperations) }},
	{"members", func(w *work) { w.descend(fewerMembers) }},
	{"time", func(w *work) { w.descend(lessTime) }},
}

func (w *work) singleOperations() {
	w.what = "individual operations"
	began := operations(w.best, w.Operations)
	w.minimise(len(began), func(d *sim.Decisions, keep []int) *sim.Decisions { return withOperations(d, began, keep) })
}

// work is a log that is being shrunk.
type work struct {
	Shrinker
	ctx   context.Context
	best  *sim.Decisions // the smallest log that fails; never changed, only replaced
	what  string
	tests int
	known map[string]Outcome // results of tested logs; read by key only
	spent bool
	err   error
}

func (w *work) stopped() bool { return w.spent || w.err != nil }

// minimise removes as many of n parts of the best log as possible. Function with returns a log with
// some of the parts only. Each single part that is left is needed.
func (w *work) minimise(n int, with func(d *sim.Decisions, keep []int) *sim.Decisions) {
	if n == 0 {
		return
	}
	whole, keep := w.best, make([]int, n)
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
				without, candidates = append(without, rest), append(candidates, d)
			}
		}
		switch i := w.first(candidates); {
		case i >= 0:
			keep, parts = without[i], max(parts-1, min(2, len(without[i])))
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

// descend replaces the best log by a smaller one as long as one of the logs that next makes of it
// fails.
func (w *work) descend(next func(d *sim.Decisions) []*sim.Decisions) {
	for w.first(next(w.best)) >= 0 {
	}
}

// first replaces the best log by the first candidate that fails, and returns its index; -1 if none
// fails.
func (w *work) first(candidates []*sim.Decisions) int {
	for at := 0; at < len(candidates) && !w.stopped(); at += w.Jobs {
		some := candidates[at:min(at+w.Jobs, len(candidates))]
		for i, o := range w.test(some) {
			if o.err != nil { // results after the first failing one are ignored: with fewer jobs they would not exist
				w.err = fmt.Errorf("shrink %s: %w", w.what, o.err)
				return -1
			}
			if o.Fails {
				w.best, w.Operations = some[i], o.Operations
				if o.Faults != nil {
					w.best = clone(some[i])
					w.best.Faults = o.Faults
				}
				return at + i
			}
		}
	}
	return -1
}

// tested is the result of a test.
type tested struct {
	Outcome
	err error
}

// test runs some candidates at the same time, except for those that were tested before.
func (w *work) test(candidates []*sim.Decisions) []tested {
	came, keys := make([]tested, len(candidates)), make([]string, len(candidates))
	var wg sync.WaitGroup
	for i, d := range candidates {
		keys[i] = key(d)
		known, ok := w.known[keys[i]]
		if came[i].Outcome = known; ok {
			continue
		}
		if w.spent = w.spent || w.Spent != nil && w.Spent(); w.spent {
			keys[i] = ""
			continue
		}
		w.tests++
		wg.Go(func() { came[i].Outcome, came[i].err = w.Test(w.ctx, d) })
	}
	wg.Wait()
	for i, d := range candidates {
		if keys[i] == "" || came[i].err != nil {
			continue
		}
		w.known[keys[i]] = came[i].Outcome
		if w.Tell != nil {
			smallest := w.best
			if came[i].Fails {
				smallest = d
			}
			w.Tell(Progress{What: w.what, Tests: w.tests, Smallest: smallest})
		}
	}
	return came
}

// key identifies a log.
func key(d *sim.Decisions) string {
	var b bytes.Buffer
	_ = d.Write(&b) // cannot fail: numbers and names only
	return b.String()
}
