package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"holdfast/sim"
	"holdfast/sim/sweep"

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
	rep, err := play(ctx, c, o, stdout, stderr)
	if err = writeReport(c.String("report"), s, o, rep, err); err != nil {
		return 0, err
	}
	fmt.Fprintln(stdout, rep.Line())
	return rep.Verdict.ExitCode(), nil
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
		if err == nil {
			*to = w
			closers = append(closers, closeFile)
		}
		return err
	}
	if !c.Bool("quiet") {
		o.Timeline = stdout
	}
	simulate := sweep.RunOnce
	if c.Name == "smoke" {
		simulate = sweep.RunTwice
	}
	err := errors.Join(open("hash-log", &o.HashLog), open("history", &o.History), open("log", &o.Log))
	var rep *sim.Report
	if err == nil {
		rep, err = simulate(ctx, o, c.Duration("wall"), stdout)
	}
	for _, closeFile := range closers {
		err = errors.Join(err, closeFile())
	}
	return rep, err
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
