package sweep

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/sim"
)

// The same seeds each time, one at a time. The module is loaded before.
const (
	benchSeeds    = 6
	benchFrom     = 0xbe0c4000
	benchDuration = time.Minute
	// idleDuration is longer, because otherwise the start would take most of the time of an idle
	// run.
	idleDuration = 10 * time.Minute
	benchOps     = 50 // per virtual second
)

// load is a type of run with a minimum speed.
type load struct {
	name     string
	scenario Scenario
	least    float64 // virtual seconds per CPU second, on average
}

// Bench measures the simulation speed with the modules of s, and returns the exit status: 1 if it is too slow.
func Bench(ctx context.Context, s Scenario, stdout io.Writer) (int, error) {
	module, err := s.hashes()
	if err != nil {
		return 0, err
	}
	s.Nodes, s.Duration, s.OpsPerSecond = 3, benchDuration, benchOps
	idle := s
	idle.OpsPerSecond, idle.Duration, idle.Workloads, idle.Faults = 0, idleDuration, []string{}, []string{}
	fmt.Fprintf(stdout, "module=%s commit=%s: %d seeds, 3 members; virtual seconds per CPU second\n", module, s.Commit, benchSeeds)
	ws := &workerPool{}
	defer ws.close()
	if err := warm(ctx, ws.run, s); err != nil {
		return 0, err
	}
	return bench(ctx, ws.run, stdout, []load{{fmt.Sprintf("%d operations per virtual second, faults", benchOps), s, 8}, {"idle, no faults", idle, 60}})
}

// worked returns the virtual time, in nanoseconds, during which a run has its load. Reading back
// comes after it and costs less.
func worked(s Scenario) int64 {
	plan := sim.Derive(sim.Options{Seed: s.Seed, Nodes: s.Nodes, Duration: s.Duration, Workloads: s.Workloads, OpsPerSecond: s.OpsPerSecond})
	return plan.EndNanos
}

// bench measures each load and returns the exit status: exitFailed if one is too slow or a seed
// does not succeed.
func bench(ctx context.Context, play runner, stdout io.Writer, loads []load) (int, error) {
	code := 0
	for _, l := range loads {
		speeds, all := make([]float64, 0, benchSeeds), totals{}
		for i := range uint64(benchSeeds) {
			s := l.scenario
			s.Seed = benchFrom + i
			o := play(ctx, s)
			if o.report == nil {
				return 0, fmt.Errorf("%s: %w", l.name, o.err)
			}
			if o.verdict() != sim.VerdictOK { // its time counts, but it is not what should be measured
				fmt.Fprintf(stdout, "%s: seed=0x%x verdict=%s: reproduce with holdfast-sim run %s\n", l.name, s.Seed, o.verdict(), strings.Join(s.Args(), " "))
				code = exitFailed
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
			word, code = "too slow", exitFailed
		}
		fmt.Fprintf(stdout, "%-44s mean %.1f, min %.1f, median %.1f, max %.1f; expected at least %g: %s\n", l.name,
			all.speed(), speeds[0], (speeds[(benchSeeds-1)/2]+speeds[benchSeeds/2])/2, speeds[benchSeeds-1], l.least, word)
	}
	return code, nil
}
