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

// The values of --stages.
const (
	stageTests      = "tests"
	stageSimulation = "simulation"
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
		&cli.StringSliceFlag{
			Name:  "stages",
			Usage: "`STAGES` to run: tests, simulation or tests,simulation (default: both with --generate, otherwise simulation)",
		},
		&cli.DurationFlag{
			Name:  "budget",
			Value: 3 * time.Minute,
			Usage: "CPU time per mutant after which no new seed is started; also limits the tests of other packages",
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
	stages, err := readStages(c)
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
	counts, ok, err := set.run(ctx, o, stages, stdout, stderr)
	if err != nil {
		return 0, err
	}
	verdict := "ok"
	code := program.ExitSuccess
	if !ok {
		verdict = "failed"
		code = program.ExitFailed
	}
	fmt.Fprintf(stdout, "%s from=%#x budget=%v %s verdict=%s\n", set.name, o.From, o.Budget, counts, verdict)
	return code, nil
}

// run runs the stages, and returns the counts for the last line of the output. Only the survivors of the last stage count.
func (set mutantSet) run(
	ctx context.Context, o sweep.MutantOptions, stages []string, stdout, stderr io.Writer,
) (counts string, ok bool, err error) {
	ok = true
	caught := "caught"
	if slices.Contains(stages, stageTests) {
		tests, err := sweep.MutantTests(ctx, o, stdout, stderr)
		if err != nil {
			return "", false, err
		}
		ok = tests.CleanFailed == 0
		counts = fmt.Sprintf("clean-tests-failed=%d killed-by-tests=%d ", tests.CleanFailed, tests.Killed)
		survived := len(tests.Survivors)
		if !slices.Contains(stages, stageSimulation) || set.skipKilled && survived == 0 {
			return counts + fmt.Sprintf("survived=%d", survived), ok && survived <= set.maxSurvivors, nil
		}
		if set.skipKilled {
			o.Only = tests.Survivors
			caught = "killed-only-by-simulation"
		}
	}
	score, err := sweep.Mutants(ctx, o, stdout, stderr)
	if err != nil {
		return "", false, err
	}
	counts += fmt.Sprintf("%s=%d survived=%d clean-seeds=%d clean-failed=%d clean-undecided=%d",
		caught, score.Caught, score.Survived, score.CleanSeeds, score.CleanFailed, score.CleanUndecided)
	ok = ok && score.Survived <= set.maxSurvivors && score.CleanFailed == 0 && score.CleanUndecided < score.CleanSeeds
	return counts, ok, nil
}

func readStages(c *cli.Command) ([]string, error) {
	all := []string{stageTests, stageSimulation}
	stages := c.StringSlice("stages")
	for _, stage := range stages {
		if !slices.Contains(all, stage) {
			return nil, sweep.Usagef("stages: unknown stage %q; valid stages: %s", stage, strings.Join(all, " "))
		}
	}
	switch {
	case len(stages) > 0:
		return stages, nil
	case c.IsSet("generate"):
		return all, nil
	}
	return []string{stageSimulation}, nil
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
	skipKilled    bool // do not simulate the mutants that a test kills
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
		skipKilled:   true,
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
