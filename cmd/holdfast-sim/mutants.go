package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim/mutant"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

func mutantFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{
			Name:  "patch",
			Usage: "test the patch file at `PATH`, or each *.patch file in that directory, instead of running the regression tests",
		},
		&cli.StringSliceFlag{Name: "only", Usage: "`IDS` of the mutants to test, such as M01,M05 (default: all)"},
		&cli.DurationFlag{
			Name:  "budget",
			Value: 5 * time.Minute,
			Usage: "CPU time per mutant after which no new seed is started",
		},
		&cli.StringFlag{Name: "from", Value: "0xca7c4000", Usage: "`NUMBER` of the first seed"},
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
	name := "regression-tests"
	o.Mutants = mutant.Regressions()
	if c.IsSet("patch") {
		name = "patches"
		if o.Mutants, err = mutant.Load(ctx, c.StringSlice("patch")); err != nil {
			return 0, sweep.Usagef("patch: %w", err)
		}
	}
	known := mutant.IDs(o.Mutants)
	for _, id := range o.Only {
		if !slices.Contains(known, id) {
			return 0, sweep.Usagef("only: unknown mutant %q; valid IDs: %s", id, strings.Join(known, " "))
		}
	}

	score, err := sweep.Mutants(ctx, o, stdout, stderr)
	if err != nil {
		return 0, err
	}
	verdict := "ok"
	code := program.ExitSuccess
	if score.Survived > 0 || score.CleanFailed > 0 {
		verdict = "failed"
		code = program.ExitFailed
	}
	fmt.Fprintf(stdout, "%s from=%#x budget=%v caught=%d survived=%d clean-seeds=%d clean-failed=%d clean-undecided=%d verdict=%s\n",
		name, o.From, o.Budget, score.Caught, score.Survived, score.CleanSeeds, score.CleanFailed, score.CleanUndecided, verdict)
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
	}
	if o.From, err = readSeed(c, "from"); err != nil {
		return o, err
	}
	o.Verbose = c.Bool("verbose")
	o.Jobs, err = readJobs(c)
	return o, err
}
