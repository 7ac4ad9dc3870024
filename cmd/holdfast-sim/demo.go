package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim/mutant"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

const demoIntroduction = `hashicorp/raft issue 695: a heartbeat that is handled outside the main loop lets a deposed leader write
entries in its successor's term. Holdfast's transport avoids this bug. This demo puts it back.`

const (
	demoMutant = "M08"
	// About one seed in eight finds the bug, so the search rarely needs more than 30.
	demoSeeds        = 100
	demoOpsPerSecond = 50
	demoShrinkBudget = 40 * time.Second
)

func demoFlags() []cli.Flag {
	return append(moduleFlagsFor("bin/demo/guest.wasm", "this command, which writes its other files to the same directory"),
		&cli.StringFlag{Name: "from", Usage: "`NUMBER` of the first seed (default: random)"},
		&cli.IntFlag{Name: "jobs", Value: 2, Usage: "number of processes to run in parallel"},
	)
}

func runDemo(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	o, err := readDemoOptions(c)
	if err != nil {
		return 0, err
	}
	fmt.Fprintln(stdout, demoIntroduction)
	return 0, sweep.Demo(ctx, o, stdout, stderr)
}

func readDemoOptions(c *cli.Command) (o sweep.DemoOptions, err error) {
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return o, err
	}
	bug, ok := mutant.ByID(demoMutant)
	if !ok {
		return o, fmt.Errorf("mutant %s is missing from sim/mutant/patches", demoMutant)
	}
	o = sweep.DemoOptions{Mutant: bug, ShrinkBudget: demoShrinkBudget, Dir: filepath.Dir(c.String("module"))}
	if o.Scenario, err = readModules(c); err != nil {
		return o, err
	}
	o.Scenario.Duration = defaultDuration
	o.Scenario.OpsPerSecond = demoOpsPerSecond
	o.Seeds = demoSeeds
	o.From = uint64(rand.Uint32())
	if c.IsSet("from") {
		if o.From, err = readSeed(c, "from"); err != nil {
			return o, err
		}
	}
	o.Jobs, err = readJobs(c)
	return o, err
}
