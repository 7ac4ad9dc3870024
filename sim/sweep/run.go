package sweep

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"runtime"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
)

// RunOnce runs a simulation within a real-time limit, and prints its plan and statistics.
func RunOnce(ctx context.Context, o sim.Options, wall time.Duration, stdout io.Writer) (*sim.Report, error) {
	printHead(stdout, &o)
	rep, err := Simulate(ctx, o, wall)
	if err == nil {
		printEnd(stdout, rep)
	}
	return rep, err
}

// Simulate runs a simulation within a real-time limit. It sets GOMAXPROCS to 1 for the duration, because simulated
// processes run one at a time and thread switches would cost a sixth of the run time.
func Simulate(ctx context.Context, o sim.Options, wall time.Duration) (*sim.Report, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, wall, sim.ErrWallTime)
	defer cancel()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	return sim.Run(ctx, o)
}

// printHead prints the plan of a run.
func printHead(w io.Writer, o *sim.Options) {
	d := o.Decide()
	modules := engine.ModuleHash(o.Module)
	if len(d.Plan.Upgrades) > 0 {
		modules += " before=" + engine.ModuleHash(o.Before)
	}
	fmt.Fprintf(w, "seed=0x%x module=%s commit=%s nodes=%d duration=%v\n",
		d.Seed, modules, o.Commit, d.Plan.Nodes, time.Duration(d.Plan.EndNanos))
	for _, line := range d.Plan.Lines() {
		fmt.Fprintln(w, line)
	}
}

// perKind formats the fault counts as " kind=n" pairs in catalog order.
func perKind(counts map[string]int) string {
	var b strings.Builder
	for _, kind := range fault.Names() {
		if n := counts[kind]; n > 0 {
			fmt.Fprintf(&b, " %s=%d", kind, n)
		}
	}
	return b.String()
}

func printEnd(w io.Writer, rep *sim.Report) {
	n := &rep.Counts
	s := &rep.Stats
	fmt.Fprintf(w,
		"virtual=%.3fs steps=%d turns=%d starts=%d kills=%d stops=%d power-cuts=%d partitions=%d leaders=%d disk-errors=%d expected-exits=%d blocked-segments=%d\n",
		float64(rep.VirtualNanos)/1e9, n.Steps, n.Turns, n.Starts, n.Kills, n.Stops, n.PowerCuts, n.Partitions,
		n.Leaders, n.DiskErrors, n.ExpectedExits, n.Blocked)
	fmt.Fprintf(w, "faults injected=%d%s\n", sum(n.Faults), perKind(n.Faults))
	fmt.Fprintf(w,
		"leader-changes=%d installs=%d lossy-power-cuts=%d wrapped-watches=%d expiries=%d late-expiries=%d\n",
		s.LeaderChanges, s.Installs, s.LossyPowerCuts, s.WrappedWatches, s.Expiries, s.LateExpiries)
	fmt.Fprintf(w, "operations ok=%d failed=%d unknown=%d\n", rep.OK, rep.Failed, rep.Unknown)
	fmt.Fprintf(w, "checks=%d timeouts=%d%s\n", len(rep.Checks), rep.CheckTimeouts, perCheck(rep.Checks))
	if rep.Fired != "" {
		fmt.Fprintf(w, "fired=%s\n", rep.Fired)
	}
	if rep.Detail != "" {
		fmt.Fprintln(w, rep.Detail)
	}
}

func perCheck(checks []jepsen.Result) string {
	var b strings.Builder
	for i := range checks {
		fmt.Fprintf(&b, " %s=%v", checks[i].Checker, checks[i].Verdict)
	}
	return b.String()
}

func sum(counts map[string]int) int {
	all := 0
	for _, n := range counts {
		all += n
	}
	return all
}

// RunTwice is like [RunOnce], but then replays the run from its decision log and compares the steps.
func RunTwice(ctx context.Context, o sim.Options, wall time.Duration, stdout io.Writer) (*sim.Report, error) {
	return compareWithReplay(o, stdout,
		func(o sim.Options) (*sim.Report, error) { return RunOnce(ctx, o, wall, stdout) },
		func(o sim.Options) (*sim.Report, error) { return Simulate(ctx, o, wall) })
}

// compareWithReplay runs a simulation, replays it from its decision log, and compares the steps, which also detects
// decisions missing from the log. It returns the replay's report, or the first report if that run failed. A checker
// timeout does not affect the steps, so such a run is still replayed and keeps its verdict.
func compareWithReplay(
	o sim.Options, stdout io.Writer, play, replay func(sim.Options) (*sim.Report, error),
) (*sim.Report, error) {
	var log bytes.Buffer
	o.Record = true
	if o.Log != nil {
		o.Log = io.MultiWriter(o.Log, &log)
	} else {
		o.Log = &log
	}
	first, err := play(o)
	if err != nil || !canCompare(first) {
		return first, err
	}
	fmt.Fprintln(stdout, "second run, compared with the first")
	o.Record = false
	o.Against = first.Trace
	o.Log = nil
	o.Recording = nil
	if o.Decisions, err = sim.ReadDecisions(&log); err != nil {
		return first, fmt.Errorf("read the log of the first run: %w", err)
	}
	again, err := replay(o)
	if err != nil {
		return again, err
	}
	printEnd(stdout, again)
	again.CheckTimeouts = max(again.CheckTimeouts, first.CheckTimeouts)
	if again.Verdict == sim.VerdictOK {
		again.Verdict = first.Verdict
		again.Fired = first.Fired
	}
	return again, nil
}

// canCompare reports whether a run completed without violations and can be compared with a replay.
func canCompare(rep *sim.Report) bool {
	return rep.Verdict == sim.VerdictOK || rep.Verdict == sim.VerdictTimeout && Complete(rep)
}

// Complete reports whether the simulation ran to the end. Checker timeouts are ignored, because they do not affect the
// hash.
func Complete(rep *sim.Report) bool {
	return rep.Verdict != sim.VerdictTimeout || rep.Fired == sim.FiredLimit
}
