package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen/hostile"
)

// linuxCommands returns the commands that require Linux, because they inject faults or measure resource usage.
func linuxCommands() []*cli.Command {
	return []*cli.Command{
		runCommand(), hostileCommand(),
	}
}

func hostileCommand() *cli.Command {
	return experiment.Experiment{
		Name:  "hostile",
		Usage: "attack a member with hostile clients and print a table of the results",
		Description: `For each test case, starts a member and attacks it over the network: with thousands of
abandoned connections, with slow, oversized, or malformed requests, with other protocols, or
by exhausting its memory, event history, or open files. Checks the responses, and checks the
goroutines, file descriptors, and memory still in use five seconds later.`,
		Flags: []cli.Flag{
			program.Text("only", "", "run only cases whose name contains `TEXT`"),
			program.Int("parallel", 6, 1, 100, "`NUMBER` of cases to run in parallel"),
		},
		Do: func(ctx context.Context, r *experiment.Run) error {
			text := r.String("only")
			cases := slices.DeleteFunc(hostile.Cases(), func(c hostile.Case) bool {
				return !strings.Contains(c.Name, text)
			})
			if len(cases) == 0 {
				return program.Usage(r.Command,
					"--only %q does not match the name of any case; run without --only to list them", text)
			}
			results, err := hostile.Run(ctx, hostile.Config{
				Program:  r.Program,
				Dir:      r.Dir,
				Cases:    cases,
				Parallel: r.Int("parallel"),
				Progress: r.Progress,
			})
			return errors.Join(err, hostile.WriteTable(r.Out, results))
		},
	}.Command()
}

// writeTable writes a report to the named file. If rendering fails, an existing file is left unchanged.
func writeTable(name string, write func(io.Writer) error) error {
	var page bytes.Buffer
	if err := write(&page); err != nil {
		return err
	}
	return os.WriteFile(name, page.Bytes(), 0o644)
}
