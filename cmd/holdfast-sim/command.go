package main

import (
	"context"
	"errors"
	"io"
	"os"

	"holdfast/cmd/internal/program"
	"holdfast/sim"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

// action implements a subcommand. It returns an exit status, or an error from which the status is derived.
type action func(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error)

// run executes a command line and returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	code := 0
	sub := func(name, usage string, act action, flags ...[]cli.Flag) *cli.Command {
		c := &cli.Command{Name: name, Usage: usage}
		for _, some := range flags {
			c.Flags = append(c.Flags, some...)
		}
		c.Action = func(ctx context.Context, c *cli.Command) (err error) {
			code, err = act(ctx, c, stdout, stderr)
			if errors.As(err, new(sweep.UsageError)) || errors.Is(err, sim.ErrOptions) || errors.Is(err, sim.ErrDecisions) {
				return program.Usage(c, "%v", err)
			}
			return err
		}
		return c
	}
	worker := sub("worker", "read scenarios from standard input, one JSON value per line, and run them", work)
	worker.Hidden = true // started by the commands that run many simulations
	replay := sub("replay", "replay a decision log, which may have been edited", replayLog, replayFlags(),
		moduleFlags(), beforeFlags(), outputFlags())
	shrink := sub("shrink", "reduce the decision log of a failed run to a minimal reproduction", shrinkLog,
		replayFlags(), shrinkFlags(), moduleFlags(), beforeFlags())
	replay.ArgsUsage = "FILE"
	shrink.ArgsUsage = "FILE"
	report := sub("report", "replay a decision log and write a text summary and an HTML report", reportLog,
		reportFlags(), replayFlags(), moduleFlags(), beforeFlags())
	report.ArgsUsage = "FILE"
	root := &cli.Command{
		Name: "holdfast-sim", Usage: "run deterministic simulations of Holdfast clusters",
		Writer: stdout, ErrWriter: stderr,
		Commands: []*cli.Command{
			sub("demo", "find, shrink and explain a real Raft bug", runDemo, demoFlags()),
			sub("run", "run one seed; the verdict is reported in the last line and the exit status", runOnce,
				seedFlags(), scenarioFlags(defaultDuration), moduleFlags(), beforeFlags(), outputFlags(), keepFlags()),
			sub("smoke", "run one seed twice and check that the runs are identical", runOnce,
				seedFlags(), scenarioFlags(defaultDuration), moduleFlags(), beforeFlags(), resultFlags(), keepFlags()),
			sub("sweep", "run many seeds in parallel and print a summary", sweepSeeds,
				manyFlags(), sweepFlags(), keepFlags(), scenarioFlags(defaultDuration), moduleFlags(), beforeFlags()),
			replay,
			shrink,
			report,
			sub("determinism", "run many seeds twice each in separate processes, and stop at the first mismatch",
				checkDeterminism,
				manyFlags(), scenarioFlags(determinismDuration), moduleFlags(), beforeFlags()),
			sub("mutants",
				"inject bugs (mutants) and report which ones the simulator or the Go tests detect", testMutants,
				mutantFlags(), scenarioFlags(defaultDuration), mutantModuleFlags()),
			worker,
			sub("guest", "build the guest module", buildGuest, guestFlags()),
		},
	}
	if failed := program.Run(ctx, root, args); failed != program.ExitSuccess {
		return failed
	}
	return code
}

// create creates an output file and returns it with a function that closes it. The writer is nil if name is empty.
func create(name string) (io.Writer, func() error, error) {
	if name == "" {
		return nil, func() error { return nil }, nil
	}
	f, err := os.Create(name)
	if err != nil {
		return nil, nil, sweep.Usagef("output file: %w; specify a writable file", err)
	}
	return f, f.Close, nil
}
