package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"holdfast/sim"
	"holdfast/sim/report"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

// onStdout is the file name that selects standard output.
const onStdout = "-"

func reportFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name:        "out",
			DefaultText: "the log's name with the extension .html",
			Usage:       "write the HTML report to `FILE`; an empty value disables it",
		},
		&cli.StringFlag{
			Name:  "text",
			Value: onStdout,
			Usage: "write the text summary to `FILE`, or - for standard output; an empty value disables it",
		},
		&cli.StringFlag{Name: "history", Usage: "write the client history to `FILE` as JSON lines"},
		&cli.StringFlag{Name: "report", Usage: "write the result to `FILE` as JSON"},
	}
}

// reportLog replays a decision log and writes a report of the run.
func reportLog(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	s, o, err := readReplay(c)
	if err != nil {
		return 0, err
	}
	page := c.String("out")
	if !c.IsSet("out") {
		page = strings.TrimSuffix(c.Args().First(), filepath.Ext(c.Args().First())) + ".html"
	}
	if page == c.Args().First() {
		return 0, sweep.Usagef("out: %s would overwrite the log; specify a different file", page)
	}
	o.Recording = &sim.Recording{}
	rep, err := recorded(ctx, c, o, stderr)
	if err = writeReport(c.String("report"), s, o, rep, err); err != nil {
		return 0, err
	}
	src := &report.Source{Replay: s.ReplayCommand(c.Args().First()), Commit: o.Commit, Report: rep, Recording: o.Recording}
	made := report.Make(src)
	err = errors.Join(writeTo(c.String("text"), stdout, made.WriteText), writeTo(page, stdout, made.WritePage))
	if err != nil {
		return 0, err
	}
	if page != "" && page != onStdout {
		fmt.Fprintf(stdout, "page: %s\n", page)
	}
	fmt.Fprintln(stdout, rep.Line())
	return rep.Verdict.ExitCode(), nil
}

// recorded runs a simulation with recording enabled, and writes the history if --history is set.
func recorded(ctx context.Context, c *cli.Command, o sim.Options, stderr io.Writer) (*sim.Report, error) {
	history, closeFile, err := create(c.String("history"))
	if err != nil {
		return nil, err
	}
	o.History = history
	rep, err := simulate(ctx, c, o, io.Discard, stderr)
	if err = errors.Join(err, closeFile()); err != nil {
		return nil, err
	}
	if rep.Verdict == sim.VerdictTimeout && rep.Fired == "" {
		return nil, fmt.Errorf("report: %w after %v: %s; increase --wall", sim.ErrWallTime, c.Duration("wall"), rep.Detail)
	}
	return rep, nil
}

// writeTo calls write with the named file, or with stdout if name is "-". It does nothing if name is empty.
func writeTo(name string, stdout io.Writer, write func(io.Writer) error) error {
	if name == onStdout {
		return write(stdout)
	}
	w, closeFile, err := create(name)
	if err != nil || w == nil {
		return err
	}
	return errors.Join(write(w), closeFile())
}
