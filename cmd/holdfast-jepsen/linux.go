package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen/diskfault"
	"holdfast/jepsen/hostile"
	"holdfast/jepsen/powercut"
	"holdfast/jepsen/soak"
)

// linuxCommands returns the commands that break disks or measure the resources of processes.
func linuxCommands() []*cli.Command {
	return []*cli.Command{
		runCommand(), powercutCommand(), diskFaultsCommand(), hostileCommand(), soakCommand(),
	}
}

// seedFlag decides all random choices.
func seedFlag() cli.Flag {
	return &cli.Uint64Flag{Name: "seed", Usage: "`SEED` for all random choices (default: derived from the clock)", Local: true}
}

func seedOf(r *experiment.Run) uint64 {
	seed := r.Uint64("seed")
	if seed == 0 {
		seed = uint64(time.Now().UnixNano())
	}
	fmt.Fprintf(r.Out, "seed %d\n", seed)
	return seed
}

func powercutCommand() *cli.Command {
	return experiment.Experiment{
		Name: "powercut", Bin: experiment.Faults,
		Usage: "simulate power failures on a member and check for lost writes",
		Description: `Starts a member built with the "faults" tag and sends writes to it. Repeatedly kills the
member between a write and its sync, corrupts the unsynced data as a power failure would,
and restarts it. Then repeats the test with members that deliberately skip a sync, to check
that the test detects the data loss.`,
		Flags: []cli.Flag{program.Int("rounds", 200, 1, maxCount, "`NUMBER` of power cuts"), seedFlag()},
		Do: func(ctx context.Context, r *experiment.Run) error {
			cfg := powercut.Config{Program: r.Program, Dir: r.Dir, Rounds: r.Int("rounds"), Seed: seedOf(r), Progress: r.Progress}
			rep, err := powercut.Run(ctx, cfg)
			if err != nil {
				return err
			}
			showCuts(r.Out, rep)
			if err := rep.Err(); err != nil {
				return err
			}
			return plantCuts(ctx, cfg, r.Out)
		},
	}.Command()
}

// plantCuts tests daemons that leave out a sync, and fails if one is not detected.
func plantCuts(ctx context.Context, cfg powercut.Config, out io.Writer) error {
	all, err := powercut.Plant(ctx, cfg)
	if err != nil {
		return err
	}
	for _, p := range all {
		if p.Found == "" {
			return fmt.Errorf("skipping %s went undetected in %d power cuts, so the test is not effective", p.Name, p.Cuts)
		}
		found, _, _ := strings.Cut(p.Found, "\n")
		fmt.Fprintf(out, "injected bug: skipping %s was detected after %d cuts: %.160s\n", p.Name, p.Cuts, found)
	}
	return nil
}

func showCuts(out io.Writer, r *powercut.Report) {
	fmt.Fprintf(out, "power cuts     %d, of which %d hit an unsynced tail of the log\n", r.Rounds, r.Tails)
	fmt.Fprintf(out, "starts         %d checked against acknowledged writes; the other cuts occurred during startup\n", r.Starts)
	fmt.Fprintf(out, "acknowledged   %d writes; %d keys checked after cuts\n", r.Acknowledged, r.Compared)
	for _, name := range slices.Sorted(maps.Keys(r.Cuts)) {
		fmt.Fprintf(out, "cut            %s: %d\n", name, r.Cuts[name])
	}
	for _, name := range slices.Sorted(maps.Keys(r.Damage)) {
		fmt.Fprintf(out, "damage         %s: %d\n", name, r.Damage[name])
	}
	if r.Wrong == "" {
		fmt.Fprintln(out, "the member restarted with intact data after every cut, and no acknowledged write was lost")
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

func soakCommand() *cli.Command {
	return experiment.Experiment{
		Name:  "soak",
		Usage: "run a long test under load and faults, and check for data loss and resource leaks",
		Description: `Starts three members, measures their maximum throughput, and applies a fraction of that load
for the given time while stopping, killing, and pausing members. Fails if a member's
goroutines, file descriptors, memory, or disk usage keep growing, a member exits
unexpectedly, a request gets no response while no fault is active, an acknowledged write is
lost, or the members' histories diverge. See docs/testing.md.`,
		Flags: []cli.Flag{
			program.Duration("for", time.Hour, soak.LeastFor, 1000*time.Hour, "`DURATION` of the load"),
			program.Int("load", 70, 1, 99, "`PERCENT` of the maximum throughput to apply"),
			seedFlag(),
			program.Text("out", "", "write an SVG chart to `FILE`"),
		},
		Do: func(ctx context.Context, r *experiment.Run) error {
			if !r.Program.Ops {
				return program.Usage(r.Command, "--bin %s does not export metrics; specify a holdfast executable", r.String("bin"))
			}
			rep, err := soak.Run(ctx, soak.Config{
				Program: r.Program, Dir: r.Dir, For: r.Duration("for"), Load: float64(r.Int("load")) / 100, Seed: seedOf(r), Progress: r.Progress,
			})
			if rep == nil {
				return err
			}
			rep.Show(r.Out)
			if name := r.String("out"); name != "" {
				err = errors.Join(err, writeTable(name, rep.WritePicture))
			}
			return errors.Join(err, rep.Err())
		},
	}.Command()
}
