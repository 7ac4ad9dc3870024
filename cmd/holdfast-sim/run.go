package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"holdfast/sim"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

func resultFlags() []cli.Flag {
	return []cli.Flag{
		verboseFlag("the settings, the timeline and the statistics of the run"),
		&cli.BoolFlag{Name: "quiet", Usage: "omit the timeline from the output of --verbose"},
		&cli.StringFlag{Name: "report", Usage: "write the result to `FILE` as JSON"},
	}
}

// outputFlags returns the flags for the output files of a single run.
func outputFlags() []cli.Flag {
	return append(resultFlags(),
		&cli.StringFlag{Name: "hash-log", Usage: "write one line per step to `FILE`"},
		&cli.StringFlag{Name: "history", Usage: "write the client history to `FILE` as JSON lines"},
		&cli.StringFlag{Name: "log", Usage: "write the decision log to `FILE`, for use with replay"},
		&cli.Uint64Flag{
			Name:  "until-step",
			Usage: "stop after step `N` and print the state of every machine; cannot be used with --log",
		},
		&cli.BoolFlag{Name: "logs", Usage: "copy the output of the simulated processes to standard error"},
	)
}

func runOnce(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	s, err := readScenario(c)
	if err != nil {
		return 0, err
	}
	if s.Seed, err = readSeed(c, "seed"); err != nil {
		return 0, err
	}
	o, err := s.Load()
	if err != nil {
		return 0, err
	}
	var log bytes.Buffer
	if c.Uint64("until-step") == 0 {
		o.Log = &log
	}
	rep, err := play(ctx, c, o, stdout, stderr)
	if err = writeReport(c.String("report"), s, o, rep, err); err != nil {
		return 0, err
	}
	if rep.Verdict != sim.VerdictOK {
		printNextSteps(c, s, log.Bytes(), stdout, stderr)
	}
	fmt.Fprintln(stdout, rep.Line())
	return rep.Verdict.ExitCode(), nil
}

// printNextSteps saves the decision log of a failed run, if it has one, and prints the commands that investigate it.
func printNextSteps(c *cli.Command, s sweep.Scenario, log []byte, stdout, stderr io.Writer) {
	s.Twice = c.Name == "smoke"
	s.PrintRunCommand(stdout)
	if len(log) == 0 {
		return
	}
	name := c.String("log")
	if name == "" {
		var err error
		if name, err = sweep.SaveLog(c.String("keep"), s.Seed, log); err != nil {
			// The exit status must still report the verdict.
			fmt.Fprintf(stderr, "%v; specify a writable directory with --keep\n", err)
			return
		}
	}
	s.PrintLogCommands(stdout, name)
}

// play runs a simulation, writes the files requested by outputFlags, and prints all output except the verdict line.
func play(ctx context.Context, c *cli.Command, o sim.Options, stdout, stderr io.Writer) (*sim.Report, error) {
	o.UntilStep = c.Uint64("until-step")
	if o.UntilStep > 0 && c.String("log") != "" { // check before the file is truncated
		return nil, sweep.Usagef("log: cannot write %s, because a decision log covers a complete run and this run stops at step %d; omit --until-step or --log",
			c.String("log"), o.UntilStep)
	}
	if c.Bool("logs") {
		o.Logs = stderr
	}
	var closers []func() error
	open := func(flag string, to *io.Writer) error {
		w, closeFile, err := create(c.String(flag))
		if w == nil {
			return err
		}
		closers = append(closers, closeFile)
		if *to != nil {
			w = io.MultiWriter(*to, w)
		}
		*to = w
		return nil
	}
	details := io.Discard
	if c.Bool("verbose") || o.UntilStep > 0 { // the state of the machines is part of the timeline
		details = stdout
		if !c.Bool("quiet") {
			o.Timeline = stdout
		}
	}
	o.Recording = &sim.Recording{}
	err := errors.Join(open("hash-log", &o.HashLog), open("history", &o.History), open("log", &o.Log))
	var rep *sim.Report
	if err == nil {
		rep, err = simulate(ctx, c, o, details, stderr)
	}
	for _, closeFile := range closers {
		err = errors.Join(err, closeFile())
	}
	if err == nil {
		printOutcome(stdout, rep, o.Recording)
	}
	return rep, err
}

// simulate compiles the modules, and then runs a simulation within the time limit. It writes the run's settings and
// statistics to details.
func simulate(ctx context.Context, c *cli.Command, o sim.Options, details, stderr io.Writer) (_ *sim.Report, err error) {
	if o.Runtime, err = sweep.Compile(ctx, o, stderr); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, o.Runtime.Close(ctx)) }()
	if details == io.Discard && o.Logs == nil { // other output would overwrite the status line
		defer sweep.ShowProgress(stderr, "simulating")()
	}
	if c.Name == "smoke" {
		return sweep.RunTwice(ctx, o, c.Duration("wall"), details)
	}
	return sweep.RunOnce(ctx, o, c.Duration("wall"), details)
}

// printOutcome prints the extent of a run and what went wrong, if anything.
func printOutcome(w io.Writer, rep *sim.Report, recording *sim.Recording) {
	fmt.Fprintln(w, sweep.Summary(rep.OK+rep.Failed+rep.Unknown, rep.Counts.Faults, time.Duration(rep.VirtualNanos)))
	if rep.Verdict != sim.VerdictOK {
		fmt.Fprintf(w, "\n%s\n\n", strings.TrimSpace(sweep.Diagnose(rep, recording)))
	}
}

// writeReport writes the result or error of a run to the named file, unless name is empty or failed is a usage error.
// It returns failed, joined with any write error.
func writeReport(name string, s sweep.Scenario, o sim.Options, rep *sim.Report, failed error) error {
	if name == "" || errors.As(failed, new(sweep.UsageError)) {
		return failed
	}
	text, err := json.Marshal(sweep.NewResult(s, o, rep, failed))
	if err == nil {
		err = os.WriteFile(name, append(text, '\n'), 0o644)
	}
	if err != nil {
		err = fmt.Errorf("write report: %w", err)
	}
	return errors.Join(failed, err)
}
