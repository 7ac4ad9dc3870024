package sweep

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/sim"
	"holdfast/sim/plan"
)

// Benchmark parameters. The seeds are fixed and run sequentially, after the module is loaded.
const (
	benchSeeds    = 6
	benchFrom     = 0xbe0c4000
	benchDuration = time.Minute
	// idleDuration is longer, so that startup does not dominate an idle run.
	idleDuration = 10 * time.Minute
	benchOps     = 50 // per virtual second
)

// load is a benchmark scenario with a minimum speed.
type load struct {
	name     string
	scenario Scenario
	minSpeed float64 // minimum mean speed, in virtual seconds per CPU second
}

// Bench measures the simulation speed with the modules of s, and returns the exit status: 1 if it is too slow.
func Bench(ctx context.Context, s Scenario, stdout io.Writer) (int, error) {
	module, err := s.hashes()
	if err != nil {
		return 0, err
	}
	s.Nodes = 3
	s.Duration = benchDuration
	s.OpsPerSecond = benchOps
	idle := s
	idle.OpsPerSecond = 0
	idle.Duration = idleDuration
	idle.Workloads = []string{}
	idle.Faults = []string{}
	fmt.Fprintf(stdout, "module=%s commit=%s: %d seeds, 3 members; virtual seconds per CPU second\n",
		module, s.Commit, benchSeeds)
	ws := &workerPool{}
	defer ws.close()
	if err := warmCache(ctx, ws.run, s); err != nil {
		return 0, err
	}
	return bench(ctx, ws.run, stdout, []load{
		{name: fmt.Sprintf("%d operations per virtual second, faults", benchOps), scenario: s, minSpeed: 8},
		{name: "idle, no faults", scenario: idle, minSpeed: 60},
	})
}

// loadNanos returns the virtual duration of a run's workload, excluding the cheaper read-back phase.
func loadNanos(s Scenario) int64 {
	plan := plan.Draw(plan.Options{
		Seed:         s.Seed,
		Nodes:        s.Nodes,
		Duration:     s.Duration,
		Workloads:    s.Workloads,
		OpsPerSecond: s.OpsPerSecond,
	})
	return plan.EndNanos
}

// bench measures each load. It returns exitFailed if any load is too slow or any seed fails.
func bench(ctx context.Context, play runner, stdout io.Writer, loads []load) (int, error) {
	code := 0
	for _, l := range loads {
		speeds := make([]float64, 0, benchSeeds)
		all := totals{}
		for i := range uint64(benchSeeds) {
			s := l.scenario
			s.Seed = benchFrom + i
			o := play(ctx, s)
			if o.report == nil {
				return 0, fmt.Errorf("%s: %w", l.name, o.err)
			}
			if o.verdict() != sim.VerdictOK { // the timing of a failed run is not representative
				fmt.Fprintf(stdout, "%s: seed=0x%x verdict=%s: reproduce with holdfast-sim run %s\n",
					l.name, s.Seed, o.verdict(), strings.Join(s.Args(), " "))
				code = exitFailed
			}
			o.report.VirtualNanos = min(o.report.VirtualNanos, loadNanos(s))
			one := totals{}
			one.add(&o)
			all.add(&o)
			speeds = append(speeds, one.speed())
		}
		slices.Sort(speeds)
		word := "ok"
		if all.speed() < l.minSpeed {
			word, code = "too slow", exitFailed
		}
		fmt.Fprintf(stdout, "%-44s mean %.1f, min %.1f, median %.1f, max %.1f; expected at least %g: %s\n", l.name,
			all.speed(), speeds[0], (speeds[(benchSeeds-1)/2]+speeds[benchSeeds/2])/2, speeds[benchSeeds-1], l.minSpeed,
			word)
	}
	return code, nil
}
