package sweep

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/sim"
	"holdfast/sim/guestbuild"
	"holdfast/sim/mutant"
	"holdfast/sim/mutant/site"
)

const (
	// A mutant is considered to spin if its run needs spinFactor times the CPU time of the clean run, plus spinSlack.
	// The slack allows for loading the module and for checkers that reach their limit.
	spinFactor = 4
	spinSlack  = 12 * time.Second

	// minUnusableCost is the minimum charge for a seed that yields no usable result. It bounds the number of seeds if
	// all runs fail immediately.
	minUnusableCost = time.Second
)

// MutantOptions configures [Mutants].
type MutantOptions struct {
	Scenario Scenario // template for every run; Mutants builds its module
	Mutants  []mutant.Mutant
	// Only, if not empty, lists the IDs to test. The module still contains all Mutants, so that the selection affects
	// neither the runs nor the compilation cache.
	Only    []string
	From    uint64        // first seed of each mutant
	Budget  time.Duration // CPU time per mutant
	Jobs    int           // number of worker processes
	Dir     string        // directory for decision logs; if empty, they are discarded
	Verbose bool          // describe every mutant; by default, a campaign of several mutants prints one line for each
}

// Score is the result of a campaign.
type Score struct {
	Caught, Survived int
	// CleanSeeds is the number of seeds that ran without a mutant. Those that failed or were undecided caught nothing.
	CleanSeeds, CleanFailed, CleanUndecided int
}

// campaign holds the state of [Mutants].
type campaign struct {
	MutantOptions
	play   runner
	stdout io.Writer
	bar    *progress

	mu    sync.Mutex
	clean map[uint64]func() runResult // memoized runs without a mutant, by seed
}

// trial is the result for one mutant.
type trial struct {
	mutant.Mutant
	seeds     int           // including those that were skipped
	runs      int           // seeds that ran with the mutant
	undecided int           // runs that neither passed nor caught the mutant
	cpu       time.Duration // charged to the budget
	caught    string        // how the mutant was caught; empty if it survived
	catch     *runResult    // the run that caught the mutant, if a single run did
	err       error         // why the mutant's Go test did not run
	// cleanRuns holds the runs with the mutant's focus that were repeated without the mutant.
	cleanRuns []runResult
	times     recoveryTimes
}

// Mutants builds the mutants, and searches for a seed that fails with each one but passes without it. A mutant is also
// caught if its runs together exceed a threshold for recovery times, and the same seeds do not without it.
//
// Every seed first runs without a mutant. A mutant that this clean run does not reach would produce the same run, so it
// skips the seed but is charged for its CPU time. A mutant with a focus runs first, and only its failures are repeated.
func Mutants(ctx context.Context, o MutantOptions, stdout, stderr io.Writer) (Score, error) {
	if o.Dir != "" {
		if err := os.MkdirAll(o.Dir, 0o755); err != nil {
			return Score{}, Usagef("keep: %w; specify a directory that can be created", err)
		}
	}
	workers := &workerPool{}
	defer workers.close()
	c := &campaign{MutantOptions: o, play: workers.run, stdout: stdout, bar: newProgress(stderr)}
	if err := c.buildModules(ctx); err != nil {
		return Score{}, err
	}
	return c.run(ctx)
}

// selected returns the mutants to test.
func (o MutantOptions) selected() []mutant.Mutant {
	return slices.DeleteFunc(slices.Clone(o.Mutants), func(m mutant.Mutant) bool {
		return len(o.Only) > 0 && !slices.Contains(o.Only, m.ID)
	})
}

func (c *campaign) buildModules(ctx context.Context) error {
	for _, m := range c.selected() {
		if !m.Standalone || m.Test != "" {
			continue
		}
		options := guestbuild.Options{Package: guestbuild.Package, Out: c.scenarioOf(m).Module, Edits: m.Edits}
		if err := c.buildModule(ctx, options); err != nil {
			return fmt.Errorf("%s: %w", m.ID, err)
		}
	}
	return c.buildModule(ctx, mutant.BuildOptions(c.Mutants, c.Scenario.Module))
}

func (c *campaign) buildModule(ctx context.Context, options guestbuild.Options) error {
	if err := Build(ctx, options, c.bar.w); err != nil {
		return err
	}
	s := c.Scenario
	s.Module = options.Out
	return warmCache(ctx, c.play, s, c.bar)
}

// scenarioOf returns the template for the runs with a mutant.
func (c *campaign) scenarioOf(m mutant.Mutant) Scenario {
	s := c.Scenario
	m.Focus.Apply(&s.Options)
	if m.Standalone {
		s.Module = strings.TrimSuffix(s.Module, ".wasm") + "-" + m.ID + ".wasm"
	} else {
		s.Mutant = m.ID
	}
	return s
}

func (c *campaign) run(ctx context.Context) (Score, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.clean = map[uint64]func() runResult{}
	list := c.selected()
	var trials []trial
	each(ctx, c.Jobs, iterate(list),
		func(m mutant.Mutant) trial { return c.try(ctx, m) },
		func(t trial) {
			if ctx.Err() != nil { // the trial was interrupted
				return
			}
			trials = append(trials, t)
			c.printTrial(t)
			if err := c.keepLog(t); err != nil {
				cancel(err)
			}
		},
		func() { c.bar.show(fmt.Sprintf("%d of %d mutants tested", len(trials), len(list))) })
	c.bar.clear()
	if err := context.Cause(ctx); err != nil {
		return Score{}, err
	}
	return c.conclude(trials), nil
}

// try runs seeds until one catches the mutant or the budget is exhausted.
func (c *campaign) try(ctx context.Context, m mutant.Mutant) trial {
	t := trial{Mutant: m}
	if m.Test != "" {
		t.test(ctx)
		return t
	}
	for seed := c.From; t.caught == "" && t.times.exceeded() == nil && t.cpu < c.Budget && ctx.Err() == nil; seed++ {
		t.seeds++
		if !m.Focus.IsZero() {
			c.tryFocused(ctx, &t, seed)
			continue
		}
		clean := c.cleanRun(ctx, seed)
		switch {
		case clean.verdict() != sim.VerdictOK:
			t.cpu += max(clean.cpu, minUnusableCost)
		case !m.Standalone && !clean.report.Mutants[site.Name(m.ID)]:
			t.cpu += clean.cpu
		default:
			s := c.scenarioOf(m).with(seed)
			s.cpuLimit = spinFactor*clean.cpu + spinSlack
			t.add(c.play(ctx, s))
		}
	}
	if slow := t.times.exceeded(); slow != nil && t.caught == "" && !c.isSlowWithoutMutant(ctx, &t) {
		t.caught = fmt.Sprintf("verdict=%s fired=%q", verdictSlow, slow[0])
	}
	return t
}

// isSlowWithoutMutant reports whether the seeds of a trial also exceed a threshold without the mutant.
func (c *campaign) isSlowWithoutMutant(ctx context.Context, t *trial) bool {
	var times recoveryTimes
	for i := range uint64(t.seeds) {
		times.add(c.repeatClean(ctx, t, c.From+i).report)
	}
	return times.exceeded() != nil
}

// repeatClean returns the result of one of a trial's seeds without the mutant.
func (c *campaign) repeatClean(ctx context.Context, t *trial, seed uint64) runResult {
	if t.Focus.IsZero() {
		return c.cleanRun(ctx, seed)
	}
	s := c.Scenario.with(seed)
	t.Focus.Apply(&s.Options)
	clean := c.play(ctx, s)
	t.cleanRuns = append(t.cleanRuns, clean)
	return clean
}

// tryFocused runs one seed of a mutant that has a focus. No other mutant could share its clean run, so only a failure is
// repeated without the mutant.
func (c *campaign) tryFocused(ctx context.Context, t *trial, seed uint64) {
	s := c.scenarioOf(t.Mutant).with(seed)
	s.cpuLimit = c.Budget + spinSlack
	t.add(c.play(ctx, s))
	if t.catch == nil {
		return
	}
	clean := c.repeatClean(ctx, t, seed)
	if clean.verdict() != sim.VerdictOK {
		t.caught = ""
		t.catch = nil
	}
}

// test runs the mutant's Go test.
func (t *trial) test(ctx context.Context) {
	var failed bool
	failed, t.err = t.FailsTest(ctx)
	if failed {
		t.caught = fmt.Sprintf("test=%q", t.Test)
	}
}

// add records a run with the mutant.
func (t *trial) add(r runResult) {
	t.runs++
	t.times.add(r.report)
	switch r.verdict() {
	case sim.VerdictOK:
		t.cpu += r.cpu
	case sim.VerdictSafety, sim.VerdictLiveness, sim.VerdictCrash:
		t.cpu += r.cpu
		t.caught = fmt.Sprintf("verdict=%s fired=%s", r.verdict(), r.fired())
		t.catch = &r
	default:
		t.cpu += max(r.cpu, minUnusableCost)
		t.undecided++
	}
}

// cleanRun returns the result of a seed without a mutant. Each seed runs only once.
func (c *campaign) cleanRun(ctx context.Context, seed uint64) runResult {
	c.mu.Lock()
	run, ok := c.clean[seed]
	if !ok {
		run = sync.OnceValue(func() runResult { return c.play(ctx, c.Scenario.with(seed)) })
		c.clean[seed] = run
	}
	c.mu.Unlock()
	return run()
}

func (c *campaign) printTrial(t trial) {
	c.bar.clear()
	result := "survived"
	if t.caught != "" {
		result = "caught " + t.caught
	}
	fmt.Fprintf(c.stdout, "%s %s seeds=%d runs=%d undecided=%d cpu=%.1fs\n",
		t.ID, result, t.seeds, t.runs, t.undecided, t.cpu.Seconds())
	if !c.Verbose && len(c.selected()) > 1 {
		return
	}
	fmt.Fprintln(c.stdout, indent(t.Fault))
	if t.catch != nil {
		t.catch.scenario.PrintRunCommand(c.stdout)
	}
}

// keepLog saves the decision log of the run that caught a mutant. A run that was killed has no log.
func (c *campaign) keepLog(t trial) error {
	if c.Dir == "" || t.catch == nil || len(t.catch.log) == 0 {
		return nil
	}
	name := filepath.Join(c.Dir, t.ID+logExtension)
	if err := os.WriteFile(name, t.catch.log, 0o644); err != nil {
		return fmt.Errorf("save the run that caught %s: %w", t.ID, err)
	}
	t.catch.scenario.PrintLogCommands(c.stdout, name)
	return nil
}

// conclude prints the survivors and the clean runs that did not pass.
func (c *campaign) conclude(trials []trial) Score {
	var score Score
	slices.SortFunc(trials, func(a, b trial) int { return strings.Compare(a.Fault, b.Fault) })
	fmt.Fprintln(c.stdout)
	var clean []runResult
	for _, t := range trials {
		clean = append(clean, t.cleanRuns...)
		if t.caught != "" {
			score.Caught++
			continue
		}
		score.Survived++
		fmt.Fprintf(c.stdout, "survivor %s: %s\n%s\n", t.ID, t.reach(), indent(t.Fault))
	}
	for _, seed := range slices.Sorted(maps.Keys(c.clean)) {
		clean = append(clean, c.clean[seed]())
	}
	score.CleanSeeds = len(clean)
	for _, r := range clean {
		switch {
		case r.verdict() == sim.VerdictOK:
			continue
		case r.undecided():
			score.CleanUndecided++
		default:
			score.CleanFailed++
		}
		fmt.Fprint(c.stdout, "without a mutant: ")
		r.print(c.stdout)
	}
	return score
}

// reach describes how close the campaign came to catching a survivor.
func (t *trial) reach() string {
	switch {
	case t.err != nil:
		return t.err.Error()
	case t.Test != "":
		return "passed its Go test"
	case t.Standalone:
		return "execution is not recorded in a separate module"
	case !t.Focus.IsZero():
		return fmt.Sprintf("ran with its focus in %d seeds", t.runs)
	}
	return fmt.Sprintf("reached in %d of %d seeds", t.runs, t.seeds)
}
