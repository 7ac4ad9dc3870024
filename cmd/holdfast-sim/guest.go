package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"holdfast/cmd/internal/program"
	"holdfast/sim/engine"
	"holdfast/sim/guestbuild"
	"holdfast/sim/mutant"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

func guestFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "out", Value: sweep.DefaultModule, Usage: "write the module to `FILE`"},
		&cli.StringFlag{Name: "overlay", Usage: "overlay `FILE` for go build, to inject a bug into Holdfast's source"},
		&cli.StringFlag{Name: "modfile", Usage: "alternate go.mod `FILE`, to inject a bug into a dependency"},
		&cli.BoolFlag{Name: "mutants", Usage: "include the mutants of the regression tests, so that a run can select one with --mutant"},
		&cli.StringFlag{
			Name:  "cover",
			Usage: "instrument the module, and write an empty coverage profile to `FILE`, for sweep --cover",
		},
		&cli.BoolFlag{
			Name:  "plain-scheduler",
			Usage: "use Go's unmodified scheduler, so that the seed does not affect goroutine order",
		},
	}
}

func buildGuest(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	b := guestbuild.Options{
		Package: guestbuild.Package, Out: c.String("out"), Overlay: c.String("overlay"), Modfile: c.String("modfile"),
		PlainScheduler: c.Bool("plain-scheduler"),
	}
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return 0, err
	}
	if c.Bool("mutants") {
		b.Mutants = mutant.Edits(mutant.Regressions())
	}
	if c.IsSet("cover") {
		b.Coverage = guestbuild.Coverage{}
	}
	err := sweep.Build(ctx, b, stderr)
	if err == nil && b.Coverage != nil {
		err = b.Coverage.WriteFile(c.String("cover"))
	}
	if err != nil {
		return 0, err
	}
	module, err := os.ReadFile(b.Out)
	if err != nil {
		return 0, fmt.Errorf("read the built module: %w", err)
	}
	_, err = fmt.Fprintf(stdout, "%s: %d bytes, module=%s\n", b.Out, len(module), engine.ModuleHash(module))
	return 0, err
}
