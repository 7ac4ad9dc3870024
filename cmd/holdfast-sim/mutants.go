package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim/mutant"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

const (
	// mutantsFrom is the default first seed for mutants that are not generated.
	mutantsFrom = 0xca7c4000
	// sampleStagger is the sweep.MutantOptions.Stagger of a generated sample.
	sampleStagger = 31
	// maxRegressionSurvivors is the number of mutants that may survive a run of all regression tests, because some bugs
	// require states that are too rare to reach within the budget.
	maxRegressionSurvivors = 2
)

func mutantFlags() []cli.Flag {
	return []cli.Flag{
		&cli.IntFlag{
			Name:        "generate",
			HideDefault: true,
			Usage:       "test a random sample of `NUMBER` generated mutants instead of running the regression tests",
		},
		&cli.StringFlag{Name: "sample", Usage: "`SEED` that selects the sample for --generate (default: random)"},
		&cli.StringSliceFlag{
			Name:  "patch",
			Usage: "test the patch file at `PATH`, or each *.patch file in that directory, instead of running the regression tests",
		},
		&cli.StringSliceFlag{Name: "only", Usage: "`IDS` of the mutants to test, such as M01,M05 (default: all)"},
		&cli.DurationFlag{
			Name:  "budget",
			Value: 3 * time.Minute,
			Usage: "CPU time per mutant after which no new seed is started",
		},
		&cli.StringFlag{
			Name:  "from",
			Usage: fmt.Sprintf("`NUMBER` of the first seed (default: the seed of the sample, or %#x)", uint64(mutantsFrom)),
		},
		&cli.IntFlag{Name: "jobs", Value: 2, Usage: "number of mutants to test in parallel"},
		&cli.StringFlag{
			Name:  "keep",
			Usage: "save the decision logs of failed runs in `DIRECTORY` (default: discard them)",
		},
		verboseFlag("each mutant's description and the command that reproduces its failure"),
	}
}

func mutantModuleFlags() []cli.Flag { return moduleFlagsFor("bin/mutants.wasm", "the mutants command") }

func testMutants(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	o, err := readMutantOptions(c)
	if err != nil {
		return 0, err
	}
	set, err := readMutantSet(ctx, c)
	if err != nil {
		return 0, err
	}
	o.Mutants = set.mutants
	o.Stagger = set.stagger
	if o.From, err = readSeedOr(c, "from", set.from); err != nil {
		return 0, err
	}
	known := mutant.IDs(o.Mutants)
	for _, id := range o.Only {
		if !slices.Contains(known, id) {
			return 0, sweep.Usagef("only: unknown mutant %q; valid IDs: %s", id, strings.Join(known, " "))
		}
	}

	fmt.Fprintln(stdout, set.heading)
	score, err := sweep.Mutants(ctx, o, stdout, stderr)
	if err != nil {
		return 0, err
	}
	verdict := "ok"
	code := program.ExitSuccess
	if score.Survived > set.maxSurvivors || score.CleanFailed > 0 || score.CleanUndecided == score.CleanSeeds {
		verdict = "failed"
		code = program.ExitFailed
	}
	fmt.Fprintf(stdout, "%s from=%#x budget=%v caught=%d survived=%d clean-seeds=%d clean-failed=%d clean-undecided=%d verdict=%s\n",
		set.name, o.From, o.Budget, score.Caught, score.Survived, score.CleanSeeds, score.CleanFailed, score.CleanUndecided, verdict)
	return code, nil
}

// readMutantOptions reads the options that do not depend on the set of mutants.
func readMutantOptions(c *cli.Command) (o sweep.MutantOptions, err error) {
	o = sweep.MutantOptions{Only: c.StringSlice("only"), Budget: c.Duration("budget"), Dir: c.String("keep")}
	if o.Scenario, err = readScenario(c); err != nil {
		return o, err
	}
	switch {
	case o.Budget <= 0:
		return o, sweep.Usagef("budget: invalid value %v; must be greater than zero", o.Budget)
	case c.IsSet("mutant"):
		return o, sweep.Usagef("mutant: not supported by this command; use --only")
	case c.IsSet("generate") && c.IsSet("patch"):
		return o, sweep.Usagef("generate: cannot be combined with --patch")
	case c.IsSet("sample") && !c.IsSet("generate"):
		return o, sweep.Usagef("sample: requires --generate")
	}
	o.Verbose = c.Bool("verbose")
	o.Jobs, err = readJobs(c)
	return o, err
}

// mutantSet is a generated sample, the user's patches, or the regression tests.
type mutantSet struct {
	heading       string // the first line of the output
	name          string // the start of the last line
	mutants       []mutant.Mutant
	from, stagger uint64
	maxSurvivors  int
}

func readMutantSet(ctx context.Context, c *cli.Command) (mutantSet, error) {
	if c.IsSet("generate") {
		return drawSample(ctx, c)
	}
	if c.IsSet("patch") {
		list, err := mutant.Load(ctx, c.StringSlice("patch"))
		if err != nil {
			return mutantSet{}, sweep.Usagef("patch: %w", err)
		}
		return mutantSet{heading: "testing patches", name: "patches", mutants: list, from: mutantsFrom}, nil
	}
	set := mutantSet{
		heading: "running regression tests; to measure a score, use --generate",
		name:    "regression-tests",
		mutants: mutant.Regressions(),
		from:    mutantsFrom,
	}
	if !c.IsSet("only") {
		set.maxSurvivors = maxRegressionSurvivors
	}
	return set, nil
}

func drawSample(ctx context.Context, c *cli.Command) (mutantSet, error) {
	n := c.Int("generate")
	if n < 1 {
		return mutantSet{}, sweep.Usagef("generate: invalid value %d; must be greater than zero", n)
	}
	seed, err := readSeedOr(c, "sample", uint64(rand.Uint32()))
	if err != nil {
		return mutantSet{}, err
	}
	all, err := mutant.Generate(ctx)
	if err != nil {
		return mutantSet{}, err
	}
	return mutantSet{
		heading:      fmt.Sprintf("sampling from %d generated mutants; to repeat, use --generate %d --sample %#x", len(all), n, seed),
		name:         fmt.Sprintf("generated sample=%#x", seed),
		mutants:      mutant.Sample(all, n, seed),
		from:         seed,
		stagger:      sampleStagger,
		maxSurvivors: n, // a sample is a measurement, and includes mutants that are not bugs
	}, nil
}

// readSeedOr is like readSeed, but returns fallback if the flag is not set.
func readSeedOr(c *cli.Command, flag string, fallback uint64) (uint64, error) {
	if !c.IsSet(flag) {
		return fallback, nil
	}
	return readSeed(c, flag)
}
