package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim"

	"github.com/urfave/cli/v3"
)

// The same seeds each time, one at a time. The module is loaded before.
const (
	benchSeeds    = 6
	benchFrom     = 0xbe0c4000
	benchDuration = sweepDuration
	// idleDuration is longer, because otherwise the start would take most of the time of an idle
	// run.
	idleDuration = 10 * time.Minute
	benchOps     = 50 // per virtual second
)

// load is a type of run with a minimum speed.
type load struct {
	name     string
	scenario scenario
	least    float64 // virtual seconds per CPU second, on average
}

func measure(ctx context.Context, c *cli.Command, stdout, _ io.Writer) (int, error) {
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return 0, err
	}
	s := scenario{
		nodes: 3, duration: benchDuration, ops: benchOps,
		module: c.String("module"), cache: c.String("cache"), wall: c.Duration("wall"),
	}
	if s.wall <= 0 {
		return 0, usagef("wall: invalid value %v; must be greater than zero", s.wall)
	}
	own, other, two, err := againstFlags(c)
	if err != nil {
		return 0, err
	}
	module, err := readModule(s.module)
	if err != nil {
		return 0, err
	}
	idle := s
	idle.ops, idle.duration, idle.workloads, idle.faults = 0, idleDuration, []string{}, []string{}
	loads := []load{{fmt.Sprintf("%d operations per virtual second, faults", benchOps), s, 8}, {"idle, no faults", idle, 60}}
	if two {
		fmt.Fprintf(stdout, "module=%s commit=%s: alternating with baseline %s, 3 members; virtual seconds per CPU second\n",
			sim.ModuleHash(module), program.Revision(), other.program)
		floors := []float64{c.Float64("floor"), c.Float64("floor")}
		if c.IsSet("idle-floor") {
			floors[1] = c.Float64("idle-floor")
		}
		return compareSpeed(ctx, callSweep(s.cache), own, other, floors, stdout)
	}
	fmt.Fprintf(stdout, "module=%s commit=%s: %d seeds, 3 members; virtual seconds per CPU second\n",
		sim.ModuleHash(module), program.Revision(), benchSeeds)
	ws := &workers{}
	defer ws.close()
	if err := warm(ctx, ws.play, s); err != nil {
		return 0, err
	}
	return bench(ctx, ws.play, stdout, loads)
}

// worked returns the virtual time, in nanoseconds, during which a run has its load. Reading back
// comes after it and costs less.
func worked(s scenario) int64 {
	plan := sim.Derive(sim.Options{Seed: s.seed, Nodes: s.nodes, Duration: s.duration, Workloads: s.workloads, OpsPerSecond: s.ops})
	return plan.EndNanos
}

// bench measures each load and returns the exit status: program.ExitFailed if one is too slow or a seed
// does not succeed.
func bench(ctx context.Context, play player, stdout io.Writer, loads []load) (int, error) {
	code := 0
	for _, l := range loads {
		speeds, all := make([]float64, 0, benchSeeds), totals{}
		for i := range uint64(benchSeeds) {
			s := l.scenario
			s.seed = benchFrom + i
			o := play(ctx, s)
			if o.report == nil {
				return 0, fmt.Errorf("%s: %w", l.name, o.err)
			}
			if o.verdict() != sim.VerdictOK { // its time counts, but it is not what should be measured
				fmt.Fprintf(stdout, "%s: seed=0x%x verdict=%s: reproduce with holdfast-sim run %s\n", l.name, s.seed, o.verdict(), strings.Join(s.args(), " "))
				code = program.ExitFailed
			}
			o.report.VirtualNanos = min(o.report.VirtualNanos, worked(s))
			one := totals{}
			one.add(&o)
			all.add(&o)
			speeds = append(speeds, one.speed())
		}
		slices.Sort(speeds)
		word := "ok"
		if all.speed() < l.least {
			word, code = "too slow", program.ExitFailed
		}
		fmt.Fprintf(stdout, "%-44s mean %.1f, min %.1f, median %.1f, max %.1f; expected at least %g: %s\n", l.name,
			all.speed(), speeds[0], (speeds[(benchSeeds-1)/2]+speeds[benchSeeds/2])/2, speeds[benchSeeds-1], l.least, word)
	}
	return code, nil
}
