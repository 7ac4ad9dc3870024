package main

import (
	"cmp"
	"context"
	"io"

	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

func diffFlags() []cli.Flag {
	flags := moduleFlags()
	flags[0] = &cli.StringFlag{
		Name:  "module",
		Usage: "replay both logs with the guest module in `FILE` and show where the runs diverge (default: compare only the logs)",
	}
	return append(append(flags, beforeFlags()...),
		&cli.StringFlag{
			Name:  "other",
			Usage: "replay the second log with the guest module in `FILE`; a single log is replayed with both modules (default: the value of --module)",
		},
		&cli.BoolFlag{Name: "other-module", Usage: "replay logs even if they were recorded with a different module"},
	)
}

func diffLogs(ctx context.Context, c *cli.Command, stdout, _ io.Writer) (int, error) {
	s, err := readModules(c)
	files := c.Args().Slice()
	switch {
	case err != nil:
		return 0, err
	case c.IsSet("other") && !c.IsSet("module"):
		return 0, sweep.Usagef("other: %s requires a module to compare with; specify it with --module", c.String("other"))
	case len(files) == 1 && c.IsSet("other"):
		files = append(files, files[0])
	case len(files) != 2:
		return 0, sweep.Usagef(
			"log: got %d files; specify two files written by run --log, or one file with both --module and --other",
			len(files))
	}
	var sides [2]sweep.Replay
	for i, file := range files {
		sides[i] = sweep.Replay{File: file, Timeout: s.Timeout}
		if s.Module == "" {
			sides[i].Options.Decisions, err = sweep.ReadLog(file)
		} else {
			sides[i].Options, err = loadReplay(&s, file, c.IsSet("other") || c.Bool("other-module"))
		}
		if err != nil {
			return 0, err
		}
		s.Module = cmp.Or(c.String("other"), s.Module)
	}
	return 0, sweep.Diff(ctx, &sides[0], &sides[1], stdout)
}
