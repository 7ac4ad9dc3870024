package sweep

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"holdfast/sim"
	"holdfast/sim/build"
	"holdfast/sim/mutant"
)

// MutantOptions configures a test of the simulator with mutants.
type MutantOptions struct {
	Scenario  Scenario        // template for every run; Mutants builds its module
	Campaign  mutant.Campaign // the first seed and the CPU budget
	Campaigns int             // number of campaigns per mutant
	MaxMissed int             // number of mutants that may survive
	// Standalone builds a module for each mutant, next to Scenario.Module. Its patch can then change anything, and not
	// only function bodies.
	Standalone bool
	Jobs       int    // number of worker processes
	Dir        string // directory for decision logs; if empty, they are discarded
}

// mutantTest holds the state of a mutation test.
type mutantTest struct {
	MutantOptions
	play   runner
	stdout io.Writer
	bar    *progress
	runs   atomic.Int64 // number of finished runs
}

// mutantResult is the result for one mutant.
type mutantResult struct {
	row     mutant.Row
	failure *runResult // the first failed run, nil if there was none
	err     error
}

// Mutants runs campaigns against each mutant and adds the results to page. It reports whether enough mutants were
// caught and the same seeds pass without a mutant.
func Mutants(
	ctx context.Context, o MutantOptions, list []mutant.Mutant, page *mutant.Report, stdout, stderr io.Writer,
) (bool, error) {
	if o.Dir != "" {
		if err := os.MkdirAll(o.Dir, 0o755); err != nil {
			return false, Usagef("keep: %w; specify a directory that can be created", err)
		}
	}
	if err := o.build(ctx, list); err != nil {
		return false, err
	}
	ws := &workerPool{}
	defer ws.close()
	h := &mutantTest{MutantOptions: o, play: ws.run, stdout: stdout, bar: newProgress(stderr)}
	defer h.bar.clear()
	return h.run(ctx, list, page)
}

// build writes the modules that the runs need.
func (o *MutantOptions) build(ctx context.Context, list []mutant.Mutant) error {
	if !o.Standalone {
		// Build all mutants into the module, so that the selection affects neither the runs nor the compilation cache.
		return mutant.Build(ctx, mutant.All(), o.Scenario.Module)
	}
	for _, m := range list {
		options := build.Options{Package: build.GuestPackage, Out: o.scenarioOf(m).Module, Edits: m.Edits}
		if err := build.Guest(ctx, options); err != nil {
			return fmt.Errorf("%s: %w", m.ID, err)
		}
	}
	return build.Guest(ctx, build.Options{Package: build.GuestPackage, Out: o.Scenario.Module})
}

// scenarioOf returns the template for the runs with a mutant.
func (o *MutantOptions) scenarioOf(m mutant.Mutant) Scenario {
	s := o.Scenario
	if o.Standalone {
		s.Module = strings.TrimSuffix(s.Module, ".wasm") + "-" + m.ID + ".wasm"
	} else {
		s.Mutant = m.ID
	}
	return s
}

// first returns the first seed of a campaign.
func (h *mutantTest) first(campaign int) uint64 {
	return h.Campaign.First + uint64(campaign)*mutant.CampaignStride
}

// run tests every mutant and then reruns the same seeds without a mutant. It stores the results in page and reports
// whether enough mutants were caught and the clean runs passed.
func (h *mutantTest) run(ctx context.Context, list []mutant.Mutant, page *mutant.Report) (bool, error) {
	if err := warmCache(ctx, h.play, h.Scenario); err != nil {
		return false, err
	}
	var failed error
	each(ctx, h.Jobs, iterate(list),
		func(m mutant.Mutant) mutantResult { return h.testMutant(ctx, m) },
		func(q mutantResult) {
			if q.err != nil {
				failed = errors.Join(failed, q.err)
				return
			}
			page.Rows = append(page.Rows, q.row)
			failed = errors.Join(failed, h.printResult(&q))
		},
		func() {
			h.bar.show(fmt.Sprintf("%d of %d mutants tested, %d caught, %d runs",
				len(page.Rows), len(list), page.Caught(), h.runs.Load()))
		})
	slices.SortFunc(page.Rows, func(a, b mutant.Row) int { return mutant.Compare(a.Mutant, b.Mutant) })
	if err := errors.Join(failed, context.Cause(ctx)); err != nil {
		return false, err
	}
	var err error
	page.Clean, err = h.clean(ctx, h.spent(page))
	// As in a sweep, at most 1% of the seeds may be undecided.
	return err == nil && page.Missed() <= h.MaxMissed && !page.Clean.Caught &&
		100*page.Clean.Undecided <= page.Clean.Seeds, err
}

// spent returns the seeds that were run against any mutant.
func (h *mutantTest) spent(page *mutant.Report) (seeds []uint64) {
	for i := range h.Campaigns {
		maxSeeds := 0 // maximum number of seeds used by any mutant
		for _, row := range page.Rows {
			maxSeeds = max(maxSeeds, row.Scores[i].Seeds)
		}
		for n := range uint64(maxSeeds) {
			seeds = append(seeds, h.first(i)+n)
		}
	}
	return seeds
}

// testMutant runs all campaigns against one mutant. Each stops when the mutant is caught or the budget is exhausted.
func (h *mutantTest) testMutant(ctx context.Context, m mutant.Mutant) mutantResult {
	q := mutantResult{row: mutant.Row{Mutant: m}}
	s := h.scenarioOf(m)
	if h.Standalone { // compiling the module must not count against the budget
		q.err = warmCache(ctx, h.play, s)
		if q.err != nil {
			return q
		}
	}
	var last runResult
	campaign := h.Campaign
	campaign.RunSeed = func(ctx context.Context, _ string, seed uint64) (mutant.RunResult, error) {
		last = h.play(ctx, s.with(seed))
		h.runs.Add(1)
		return outcomeOf(&last)
	}
	for i := range h.Campaigns {
		campaign.First = h.first(i)
		var score mutant.Score
		if score, q.err = campaign.Run(ctx, m.ID); q.err != nil {
			return q
		}
		q.row.Scores = append(q.row.Scores, score)
		if score.Caught && q.failure == nil {
			red := last
			q.failure = &red
		}
	}
	return q
}

// printResult prints the result for a mutant. If Dir is set, it also saves the log of the first run that caught the
// mutant.
func (h *mutantTest) printResult(q *mutantResult) error {
	h.bar.clear()
	for i := range q.row.Scores {
		s := &q.row.Scores[i]
		result := "survived"
		if s.Caught {
			result = fmt.Sprintf("caught by seed=0x%x verdict=%s fired=%s", s.Seed, s.Result.Verdict, s.Result.Checker)
		}
		fmt.Fprintf(h.stdout, "%s  %d seeds, %d undecided, %.1f CPU s: %s\n",
			q.row.ID, s.Seeds, s.Undecided, s.CPU.Seconds(), result)
	}
	if q.failure == nil {
		return nil
	}
	if _, err := fmt.Fprintf(h.stdout, "  holdfast-sim run %s\n", strings.Join(q.failure.scenario.Args(), " ")); err != nil || h.Dir == "" {
		return err
	}
	name := filepath.Join(h.Dir, q.row.ID+".log")
	if err := os.WriteFile(name, q.failure.log, 0o644); err != nil {
		return fmt.Errorf("save the run that caught %s: %w", q.row.ID, err)
	}
	_, err := fmt.Fprintf(h.stdout, "  %s\n", replayCommand(name, q.failure.scenario))
	return err
}

// outcomeOf converts a worker's outcome to a mutant.RunResult. It returns an error if the run produced no report.
func outcomeOf(o *runResult) (mutant.RunResult, error) {
	if o.report == nil {
		return mutant.RunResult{}, o.err
	}
	first, _, _ := strings.Cut(o.detail(), "\n")
	return mutant.RunResult{Verdict: o.verdict(), Checker: o.fired(), Detail: first, CPU: o.cpu}, nil
}

// clean runs the given seeds with all mutants disabled.
func (h *mutantTest) clean(ctx context.Context, seeds []uint64) (mutant.Score, error) {
	var score mutant.Score
	var failed error
	next := iterate(seeds)
	each(ctx, h.Jobs,
		func() (Scenario, bool) {
			seed, more := next()
			return h.Scenario.with(seed), more && failed == nil
		},
		func(s Scenario) runResult { return h.play(ctx, s) },
		func(o runResult) {
			out, err := outcomeOf(&o)
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("clean module: %w", err))
				return
			}
			score.Seeds++
			score.CPU += out.CPU
			switch {
			case out.Failed():
				if !score.Caught || o.scenario.Seed < score.Seed {
					score.Caught = true
					score.Seed = o.scenario.Seed
					score.Result = out
				}
			case out.Verdict != sim.VerdictOK:
				score.Undecided++
			default:
				return
			}
			h.bar.clear()
			fmt.Fprintf(h.stdout, "clean module: seed=0x%x verdict=%s fired=%s\n%s\n  holdfast-sim run %s\n",
				o.scenario.Seed, out.Verdict, out.Checker,
				indent(o.detail()), strings.Join(o.scenario.Args(), " "))
		},
		func() { h.bar.show(fmt.Sprintf("clean module: %d of %d seeds", score.Seeds, len(seeds))) })
	if err := errors.Join(failed, context.Cause(ctx)); err != nil {
		return score, err
	}
	fmt.Fprintf(h.stdout, "clean module: %d seeds, %.1f CPU s\n", score.Seeds, score.CPU.Seconds())
	return score, nil
}
