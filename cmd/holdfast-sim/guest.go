package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"holdfast/cmd/internal/program"
	"holdfast/sim"
	"holdfast/sim/mutant"

	"github.com/urfave/cli/v3"
)

func guestFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "out", Value: defaultModule, Usage: "write the module to `FILE`"},
		&cli.StringFlag{Name: "overlay", Usage: "overlay `FILE` for go build, to inject a bug into Holdfast's source"},
		&cli.StringFlag{Name: "modfile", Usage: "alternate go.mod `FILE`, to inject a bug into a dependency"},
		&cli.StringFlag{Name: "mutant", Usage: "build the mutant with this `ID`; requires --out"},
		&cli.BoolFlag{Name: "plain-scheduler", Usage: "use Go's unmodified scheduler, so that the seed does not affect goroutine order"},
	}
}

func buildGuest(ctx context.Context, c *cli.Command, stdout, _ io.Writer) (int, error) {
	b := sim.Build{
		Package: sim.GuestPackage, Out: c.String("out"), Overlay: c.String("overlay"), Modfile: c.String("modfile"),
		PlainScheduler: c.Bool("plain-scheduler"),
	}
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return 0, err
	}
	if err := build(ctx, c, b); err != nil {
		return 0, err
	}
	module, err := os.ReadFile(b.Out)
	if err != nil {
		return 0, fmt.Errorf("read the built module: %w", err)
	}
	_, err = fmt.Fprintf(stdout, "%s: %d bytes, module=%s\n", b.Out, len(module), sim.ModuleHash(module))
	return 0, err
}

// build builds the guest, with or without a planted fault.
func build(ctx context.Context, c *cli.Command, b sim.Build) error {
	if !c.IsSet("mutant") {
		return sim.BuildGuest(ctx, b)
	}
	if b.Overlay != "" || b.Modfile != "" || b.PlainScheduler {
		return usagef("mutant: %s uses its own overlay; omit --overlay, --modfile, and --plain-scheduler", c.String("mutant"))
	}
	m, known := mutant.ByID(c.String("mutant"))
	if !known {
		return usagef("mutant: unknown ID %q; valid IDs: %s", c.String("mutant"), strings.Join(ids(mutant.All()), " "))
	}
	return mutant.Build(ctx, m, b.Out)
}
