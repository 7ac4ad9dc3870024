package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen"
	"holdfast/sim"

	"github.com/urfave/cli/v3"
)

func quietFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "quiet", Usage: "do not print the timeline"},
		&cli.StringFlag{Name: "report", Usage: "write the result to `FILE` as JSON"},
	}
}

// outputFlags returns the flags for the output files of a single run.
func outputFlags() []cli.Flag {
	return append(quietFlags(),
		&cli.StringFlag{Name: "hash-log", Usage: "write one line per step to `FILE`"},
		&cli.StringFlag{Name: "history", Usage: "write the client history to `FILE` as JSON lines"},
		&cli.StringFlag{Name: "log", Usage: "write the decision log to `FILE`, for use with replay"},
		&cli.Uint64Flag{Name: "until-step", Usage: "stop after step `N` and print the state of every machine; cannot be used with --log"},
		&cli.BoolFlag{Name: "logs", Usage: "copy the output of the simulated processes to standard error"},
	)
}

func runOnce(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	o, s, err := readRun(c)
	if err != nil {
		return 0, err
	}
	rep, err := play(ctx, c, o, stdout, stderr)
	if err = writeReport(c.String("report"), s, o, rep, err); err != nil {
		return 0, err
	}
	fmt.Fprintln(stdout, rep.Line())
	return rep.Verdict.ExitCode(), nil
}

// readRun reads the flags that run and smoke share.
func readRun(c *cli.Command) (sim.Options, scenario, error) {
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return sim.Options{}, scenario{}, err
	}
	s, err := readScenario(c)
	if err != nil {
		return sim.Options{}, s, err
	}
	if s.seed, err = readSeed(c, "seed"); err != nil {
		return sim.Options{}, s, err
	}
	o, err := s.options()
	return o, s, err
}

// play plays a run with outputFlags and prints everything but its last line.
func play(ctx context.Context, c *cli.Command, o sim.Options, stdout, stderr io.Writer) (*sim.Report, error) {
	o.UntilStep = c.Uint64("until-step")
	if o.UntilStep > 0 && c.String("log") != "" { // before the file is truncated
		return nil, usagef("log: cannot write %s, because a decision log covers a complete run and this run stops at step %d; omit --until-step or --log",
			c.String("log"), o.UntilStep)
	}
	if c.Bool("logs") {
		o.Logs = stderr
	}
	var closers []func() error
	open := func(flag string, to *io.Writer) error {
		w, closeFile, err := create(c.String(flag))
		if err == nil {
			*to, closers = w, append(closers, closeFile)
		}
		return err
	}
	o.Commit = program.Revision()
	err := errors.Join(open("hash-log", &o.HashLog), open("history", &o.History), open("log", &o.Log))
	var rep *sim.Report
	if err == nil {
		rep, err = once(ctx, c, o, stdout)
	}
	for _, closeFile := range closers {
		err = errors.Join(err, closeFile())
	}
	return rep, err
}

// once plays one run and prints everything but its last line.
func once(ctx context.Context, c *cli.Command, o sim.Options, stdout io.Writer) (*sim.Report, error) {
	if !c.Bool("quiet") {
		o.Timeline = stdout
	}
	printHead(stdout, &o)
	rep, err := withinWall(ctx, c, o)
	if err == nil {
		printEnd(stdout, rep)
	}
	return rep, err
}

// withinWall runs on one thread only. The processes of a run run one at a time, and switching
// between threads would cost a sixth of the time.
func withinWall(ctx context.Context, c *cli.Command, o sim.Options) (*sim.Report, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.Duration("wall"), sim.ErrWallTime)
	defer cancel()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var err error
	if o.Engine, err = cachedEngine(ctx, &o); err != nil {
		return nil, err
	}
	return sim.Run(ctx, o)
}

// printHead prints everything that was decided before the run.
func printHead(w io.Writer, o *sim.Options) {
	seed, plan, faults := o.Seed, sim.Plan{}, []sim.Fault(nil)
	if d := o.Decisions; d != nil {
		seed, plan, faults = d.Seed, d.Plan, d.Faults
	} else {
		plan = sim.Derive(*o)
		faults = sim.Schedule(*o, &plan)
	}
	modules := sim.ModuleHash(o.Module)
	if len(plan.Upgrades) > 0 {
		modules += " before=" + sim.ModuleHash(o.Before)
	}
	fmt.Fprintf(w, "seed=0x%x module=%s commit=%s nodes=%d duration=%v\n",
		seed, modules, program.Revision(), plan.Nodes, time.Duration(plan.EndNanos))
	for _, line := range plan.Lines() {
		fmt.Fprintln(w, line)
	}
	scheduled := map[string]int{} // read by key only
	for i := range faults {
		scheduled[faults[i].Kind]++
	}
	fmt.Fprintf(w, "faults scheduled=%d%s\n", len(faults), perKind(scheduled))
}

// perKind lists the number of faults of each kind in the order of the catalogue, each after a
// space.
func perKind(counts map[string]int) string {
	var b strings.Builder
	for _, kind := range sim.FaultKinds() {
		if n := counts[kind]; n > 0 {
			fmt.Fprintf(&b, " %s=%d", kind, n)
		}
	}
	return b.String()
}

func printEnd(w io.Writer, rep *sim.Report) {
	n, s := &rep.Counts, &rep.Stats
	fmt.Fprintf(w, "virtual=%.3fs steps=%d turns=%d starts=%d kills=%d stops=%d power-cuts=%d partitions=%d leaders=%d disk-errors=%d refusals=%d held-up=%d\n",
		float64(rep.VirtualNanos)/1e9, n.Steps, n.Turns, n.Starts, n.Kills, n.Stops, n.PowerCuts, n.Partitions, n.Leaders, n.DiskErrors, n.Refusals, n.HeldUp)
	fmt.Fprintf(w, "faults struck=%d%s\n", sum(n.Faults), perKind(n.Faults))
	fmt.Fprintf(w, "leader-changes=%d installs=%d lossy-power-cuts=%d wrapped-watches=%d expiries=%d late-expiries=%d returns=%d useless=%v\n",
		s.LeaderChanges, s.Installs, s.LossyPowerCuts, s.WrappedWatches, s.Expiries, s.LateExpiries, s.Returns, s.Useless)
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
