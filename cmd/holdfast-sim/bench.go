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
		&cli.StringFlag{Name: "against", Usage: "`DIRECTORY` with the holdfast-sim and guest.wasm of a baseline build; alternate between the builds and print their speed ratio"},
		&cli.Float64Flag{Name: "floor", Usage: "with --against, the minimum speed `RATIO` under load (default: no minimum)"},
		&cli.Float64Flag{Name: "idle-floor", Usage: "with --against, the minimum speed `RATIO` for an idle cluster (default: the value of --floor)"},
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
	for _, name := range []string{"floor", "idle-floor"} {
		switch floor := c.Float64(name); {
		case dir == "" && c.IsSet(name):
			return 0, sweep.Usagef("%s: %v requires a baseline to compare with; add --against", name, floor)
		case floor < 0:
			return 0, sweep.Usagef("%s: invalid ratio %v; use a positive number, where 1 means equal speed", name, floor)
		}
	}
	if dir == "" {
		return sweep.Bench(ctx, s, stdout)
	}
	minIdle := c.Float64("floor")
	if c.IsSet("idle-floor") {
		minIdle = c.Float64("idle-floor")
	}
	return sweep.BenchAgainst(ctx, s, dir, c.Float64("floor"), minIdle, stdout)
}
