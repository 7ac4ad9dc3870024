package main

import (
	"context"
	"io"

	"holdfast/cmd/internal/program"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

func sweepFlags() []cli.Flag {
	return []cli.Flag{
		presetFlag(),
		&cli.DurationFlag{Name: "time", Usage: "real time after which no new seeds are started (default: no limit)"},
		&cli.BoolFlag{Name: "stop-at-first", Usage: "stop starting new seeds after the first failure"},
		&cli.StringFlag{
			Name:  "cover",
			Usage: "add the statements that run to the coverage profile in `FILE`, which guest --cover wrote",
		},
		&cli.BoolFlag{Name: "every-probe", Usage: "fail unless every probe (a rare state) is reached and every fault variant happens"},
	}
}

func readRange(c *cli.Command) (r sweep.Range, err error) {
	if r.Scenario, err = readScenario(c); err != nil {
		return r, err
	}
	if r.From, err = readSeed(c, "from"); err != nil {
		return r, err
	}
	if r.Jobs, err = readJobs(c); err != nil {
		return r, err
	}
	if n := c.Int("seeds"); n < 1 || n > maxSeeds {
		return r, sweep.Usagef("seeds: invalid value %d; must be between 1 and %d", n, maxSeeds)
	}
	r.Verbose = c.Bool("verbose")
	r.Seeds = uint64(c.Int("seeds"))
	if r.From+(r.Seeds-1) < r.From {
		return r, sweep.Usagef("from: starting at 0x%x, %d seeds overflow 64 bits; use a lower first seed", r.From, r.Seeds)
	}
	return r, nil
}

func sweepSeeds(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	if err := applyPreset(c); err != nil {
		return 0, err
	}
	r, err := readRange(c)
	if err != nil {
		return 0, err
	}
	if c.Duration("time") < 0 {
		return 0, sweep.Usagef("time: invalid value %v; use a duration greater than zero, or omit the flag",
			c.Duration("time"))
	}
	return sweep.Run(ctx, sweep.Options{
		Range:       r,
		TimeLimit:   c.Duration("time"),
		FailureDir:  c.String("keep"),
		StopAtFirst: c.Bool("stop-at-first"),
		EveryProbe:  c.Bool("every-probe"),
		Profile:     c.String("cover"),
	}, stdout, stderr)
}

func checkDeterminism(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	r, err := readRange(c)
	if err != nil {
		return 0, err
	}
	return sweep.Determinism(ctx, r, stdout, stderr)
}

func work(ctx context.Context, c *cli.Command, stdout, _ io.Writer) (int, error) {
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return 0, err
	}
	return 0, sweep.Serve(ctx, c.Root().Reader, stdout)
}
