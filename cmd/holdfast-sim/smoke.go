package main

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"holdfast/sim"

	"github.com/urfave/cli/v3"
)

func runTwice(ctx context.Context, c *cli.Command, stdout, _ io.Writer) (int, error) {
	o, s, err := readRun(c)
	if err != nil {
		return 0, err
	}
	rep, err := twice(ctx, c, o, stdout)
	if err = writeReport(c.String("report"), s, o, rep, err); err != nil {
		return 0, err
	}
	fmt.Fprintln(stdout, rep.Line())
	return rep.Verdict.ExitCode(), nil
}

// twice plays the same run twice, see sameRun.
func twice(ctx context.Context, c *cli.Command, o sim.Options, stdout io.Writer) (*sim.Report, error) {
	return sameRun(o, stdout,
		func(o sim.Options) (*sim.Report, error) { return once(ctx, c, o, stdout) },
		func(o sim.Options) (*sim.Report, error) { return withinWall(ctx, c, o) })
}

// sameRun plays a run, then plays it again from its decision log, and compares the second time with
// the first. So a log that lacks a decision is found too. It returns the second report, or the first
// one if that run failed. If a checker does not end in real time this says nothing about the steps,
// which are compared. So the run is repeated anyway, and keeps its verdict.
func sameRun(o sim.Options, stdout io.Writer, play, replay func(sim.Options) (*sim.Report, error)) (*sim.Report, error) {
	var log bytes.Buffer
	o.Record = true
	if o.Log != nil {
		o.Log = io.MultiWriter(o.Log, &log)
	} else {
		o.Log = &log
	}
	first, err := play(o)
	if err != nil || !steady(first) {
		return first, err
	}
	fmt.Fprintln(stdout, "second run, compared with the first")
	o.Record, o.Against, o.Log = false, first.Trace, nil
	if o.Decisions, err = sim.ReadDecisions(&log); err != nil {
		return first, fmt.Errorf("read the log of the first run: %w", err)
	}
	again, err := replay(o)
	if err != nil {
		return again, err
	}
	printEnd(stdout, again)
	if again.CheckTimeouts = max(again.CheckTimeouts, first.CheckTimeouts); again.Verdict == sim.VerdictOK {
		again.Verdict, again.Fired = first.Verdict, first.Fired
	}
	return again, nil
}

// steady reports whether a run can be compared with another one: it was complete and without
// findings.
func steady(rep *sim.Report) bool {
	return rep.Verdict == sim.VerdictOK || rep.Verdict == sim.VerdictTimeout && whole(rep)
}
