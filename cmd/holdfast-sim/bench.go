package main

import (
	"context"
	"io"

	"holdfast/cmd/internal/program"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

func benchFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name:  "against",
			Usage: "`DIRECTORY` with the holdfast-sim and guest.wasm of a baseline build; alternate between the builds and print their speed ratio",
		},
		&cli.Float64Flag{
			Name:  "min-ratio",
			Usage: "with --against, the minimum speed `RATIO` under load (default: no minimum)",
		},
		&cli.Float64Flag{
			Name:  "idle-min-ratio",
			Usage: "with --against, the minimum speed `RATIO` for an idle cluster (default: the value of --min-ratio)",
		},
	}
}

func measure(ctx context.Context, c *cli.Command, stdout, _ io.Writer) (int, error) {
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return 0, err
	}
	s, err := readModules(c)
	if err != nil {
		return 0, err
	}
	dir := c.String("against")
	for _, name := range []string{"min-ratio", "idle-min-ratio"} {
		switch ratio := c.Float64(name); {
		case dir == "" && c.IsSet(name):
			return 0, sweep.Usagef("%s: %v requires a baseline to compare with; add --against", name, ratio)
		case ratio < 0:
			return 0, sweep.Usagef("%s: invalid ratio %v; use a positive number, where 1 means equal speed", name, ratio)
		}
	}
	if dir == "" {
		return sweep.Bench(ctx, s, stdout)
	}
	minIdle := c.Float64("min-ratio")
	if c.IsSet("idle-min-ratio") {
		minIdle = c.Float64("idle-min-ratio")
	}
	return sweep.BenchAgainst(ctx, s, dir, c.Float64("min-ratio"), minIdle, stdout)
}
