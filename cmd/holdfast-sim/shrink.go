package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

const defaultShrinkBudget = 10 * time.Minute

func shrinkFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{
			Name:  "budget",
			Value: defaultShrinkBudget,
			Usage: "CPU time after which shrinking stops, apart from a final check that each fault is required",
		},
		&cli.IntFlag{Name: "jobs", Value: 2, Usage: "number of parallel runs; does not affect the result"},
		&cli.StringFlag{
			Name:  "out",
			Usage: "write the shrunk log to `FILE` (default: the log's name with the suffix " + sweep.ShrunkSuffix + ")",
		},
		&cli.StringFlag{
			Name:  "passes",
			Usage: "accept only logs that pass with the guest module in `FILE`, to isolate a bug that only one of two builds has",
		},
	}
}

// writable returns an error if the named file cannot be written. It leaves the file unchanged.
func writable(name string) error {
	_, missing := os.Lstat(name)
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o644)
	if err == nil {
		err = f.Close()
		if missing != nil {
			err = errors.Join(err, os.Remove(name))
		}
	}
	if err != nil {
		return sweep.Usagef("out: %w; specify a writable file", err)
	}
	return nil
}

func readShrinkOptions(c *cli.Command) (o sweep.ShrinkOptions, err error) {
	o = sweep.ShrinkOptions{Log: c.Args().First(), PassingModule: c.String("passes"), Budget: c.Duration("budget")}
	if o.Budget <= 0 {
		return o, sweep.Usagef("budget: invalid value %v; must be greater than zero", o.Budget)
	}
	if o.Jobs, err = readJobs(c); err == nil {
		o.Scenario, err = readModules(c)
	}
	return o, err
}

func shrinkLog(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	if _, _, err := readReplay(c); err != nil {
		return 0, err
	}
	o, err := readShrinkOptions(c)
	if err != nil {
		return 0, err
	}
	out := cmp.Or(c.String("out"), o.Log+sweep.ShrunkSuffix)
	if err := writable(out); err != nil { // fail early, because shrinking takes minutes
		return 0, err
	}
	return 0, sweep.Shrink(ctx, o, out, stdout, stderr)
}
