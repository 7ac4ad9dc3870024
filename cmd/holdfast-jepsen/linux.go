package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen/diskfault"
	"holdfast/jepsen/hostile"
)

// linuxCommands returns the commands that break disks or measure the resources of processes.
func linuxCommands() []*cli.Command {
	return []*cli.Command{
		runCommand(), diskFaultsCommand(), hostileCommand(),
	}
}

func diskFaultsCommand() *cli.Command {
	return experiment.Experiment{
		Name: "disk-faults", Bin: experiment.Faults,
		Usage: "inject disk faults into a member and write a table of the results",
		Description: `For each test case, starts a member built with the "faults" tag on corrupted files, or on a
disk that fills up, fails, or hangs at a specific operation. Checks the member's messages
and exit code, and writes the results as a table.`,
		Flags: []cli.Flag{
			program.Text("out", "bin/disk-faults.md", "write the table to `FILE` if every case passes"),
			program.Int("beside", 4, 1, maxCount, "`NUMBER` of cases to run in parallel"),
		},
		Do: func(ctx context.Context, r *experiment.Run) error {
			results, err := diskfault.Run(ctx, diskfault.Config{
				Program: r.Program, Dir: r.Dir, Rows: diskfault.Rows(), Beside: r.Int("beside"), Progress: r.Progress,
			})
			if err == nil {
				err = failures(results, func(row diskfault.Result) (string, string) {
					return row.Fault + ": expected: " + string(row.Expect), row.Wrong
				})
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(r.Out, "all %d cases passed\n", len(results))
			return writeTable(r.String("out"), func(w io.Writer) error { return diskfault.WriteTable(w, results) })
		},
	}.Command()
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
			cases := slices.DeleteFunc(hostile.Cases(), func(c hostile.Case) bool { return !strings.Contains(c.Name, text) })
			if len(cases) == 0 {
				return program.Usage(r.Command, "--only %q does not match the name of any case; run without --only to list them", text)
			}
			results, err := hostile.Run(ctx, hostile.Config{Program: r.Program, Dir: r.Dir, Cases: cases, Parallel: r.Int("parallel"), Progress: r.Progress})
			return errors.Join(err, hostile.WriteTable(r.Out, results))
		},
	}.Command()
}

// failures joins what rows of a table have found wrong.
func failures[T any](rows []T, wrong func(T) (name, cause string)) (all error) {
	for _, row := range rows {
		if name, cause := wrong(row); cause != "" {
			all = errors.Join(all, fmt.Errorf("%s: %s", name, cause))
		}
	}
	return all
}

// writeTable writes a report to a file. An old one stays if the new one cannot be made.
func writeTable(name string, write func(io.Writer) error) error {
	var page bytes.Buffer
	if err := write(&page); err != nil {
		return err
	}
	return os.WriteFile(name, page.Bytes(), 0o644)
}
