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
	"holdfast/jepsen/limits"
	"holdfast/jepsen/patroni"
	"holdfast/jepsen/powercut"
	"holdfast/jepsen/soak"
)

// linuxCommands returns the commands that break disks, measure the resources of processes, or need Debian's packages.
func linuxCommands() []*cli.Command {
	return []*cli.Command{
		powercutCommand(), diskFaultsCommand(), hostileCommand(), limitsCommand(), soakCommand(), patroniCommand(),
	}
}

// seedFlag decides all random choices.
func seedFlag() cli.Flag {
	return &cli.Uint64Flag{Name: "seed", Usage: "`SEED` of all draws; default: from the clock", Local: true}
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
		Usage: "cut the power under a member and look for lost writes",
		Description: `Starts a member built with the tag "faults", lets clients write, kills it
between a write and its sync, damages unsynced data like a power cut, and starts
it again, many times. Then does the same with members that leave out a sync,
which must be detected.`,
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
			return fmt.Errorf("without %s nothing was found wrong in %d cuts: the rounds prove nothing", p.Name, p.Cuts)
		}
		found, _, _ := strings.Cut(p.Found, "\n")
		fmt.Fprintf(out, "planted: without %s: found after %d cuts: %.160s\n", p.Name, p.Cuts, found)
	}
	return nil
}

func showCuts(out io.Writer, r *powercut.Report) {
	fmt.Fprintf(out, "power cuts     %d, %d of them over an unsynced tail of the log\n", r.Rounds, r.Tails)
	fmt.Fprintf(out, "starts         %d compared with what was acknowledged; the other cuts came during the start\n", r.Starts)
	fmt.Fprintf(out, "acknowledged   %d writes; %d keys compared after cuts\n", r.Acknowledged, r.Compared)
	for _, name := range slices.Sorted(maps.Keys(r.Cuts)) {
		fmt.Fprintf(out, "cut            %s: %d\n", name, r.Cuts[name])
	}
	for _, name := range slices.Sorted(maps.Keys(r.Damage)) {
		fmt.Fprintf(out, "damage         %s: %d\n", name, r.Damage[name])
	}
	if r.Wrong == "" {
		fmt.Fprintln(out, "after every cut it was whole and started, and nothing acknowledged was missing")
	}
}

func diskFaultsCommand() *cli.Command {
	return experiment.Experiment{
		Name: "disk-faults", Bin: experiment.Faults,
		Usage: "break a member's disk in every way of a table, and write the table",
		Description: `Starts a member built with the tag "faults" once for each row: on damaged
files, or with a disk that is full, fails or hangs at one operation. Compares its
messages and exit code with the expected ones, and writes them to a table.`,
		Flags: []cli.Flag{
			program.Text("out", "bin/disk-faults.md", "`FILE` that takes the table if every row holds"),
			program.Int("beside", 4, 1, maxCount, "`NUMBER` of rows tried at the same time"),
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
			fmt.Fprintf(r.Out, "%d rows, all as expected\n", len(results))
			return writeTable(r.String("out"), func(w io.Writer) error { return diskfault.WriteTable(w, results) })
		},
	}.Command()
}

func hostileCommand() *cli.Command {
	return experiment.Experiment{
		Name:  "hostile",
		Usage: "attack a member in every way of a table, and write the table",
		Description: `Starts a member once for each row and attacks it from outside: thousands of
clients that vanish, requests that are slow, huge or malformed, other protocols.
Compares its answers, and the goroutines, descriptors and memory that are left five
seconds later, with what the row allows, and writes them to a table.`,
		Flags: []cli.Flag{
			program.Text("out", "bin/hostile.md", "`FILE` that takes the table if every row holds, and all were tried"),
			program.Text("row", "", "try only rows with `TEXT` in their name, and write no file"),
			program.Int("beside", 6, 1, maxCount, "`NUMBER` of rows tried at the same time"),
		},
		Do: func(ctx context.Context, r *experiment.Run) error {
			text := r.String("row")
			rows := slices.DeleteFunc(hostile.Rows(), func(row hostile.Row) bool { return !strings.Contains(row.Name, text) })
			if len(rows) == 0 {
				return program.Usage(r.Command, "--row %q: no row has that in its name; run without --row to list the rows", text)
			}
			results, err := hostile.Run(ctx, hostile.Config{Program: r.Program, Dir: r.Dir, Rows: rows, Beside: r.Int("beside"), Progress: r.Progress})
			if err == nil {
				err = errors.Join(hostile.WriteTable(r.Out, results), failures(results, func(row hostile.Result) (string, string) { return row.Name, row.Wrong }))
			}
			if err != nil || text != "" {
				return err
			}
			return writeTable(r.String("out"), func(w io.Writer) error { return hostile.WriteTable(w, results) })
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

// limitsParts has the measurements of the command limits by name.
var limitsParts = []struct {
	name string
	run  func(context.Context, limits.Config) error
}{
	{"replays", func(ctx context.Context, cfg limits.Config) error {
		return errors.Join(
			limits.Replays(ctx, cfg, limits.Replaying{History: 5000, Back: 3000, Writers: 64, Streams: 2000}),
			limits.Replays(ctx, cfg, limits.Replaying{History: 1000, Back: 900, Writers: 128, Streams: 2000}))
	}},
	{"silent", limits.SilentStream},
	{"descriptors", func(ctx context.Context, cfg limits.Config) (err error) {
		for _, files := range []int{256, 1024, 4096} {
			for _, members := range []int{1, 3} {
				err = errors.Join(err, limits.Descriptors(ctx, cfg, files, members))
			}
		}
		return err
	}},
}

func limitsCommand() *cli.Command {
	var names []string
	for _, p := range limitsParts {
		names = append(names, p.name)
	}
	return experiment.Experiment{
		Name:  "limits",
		Usage: "let clients use as much as they can, and measure what is left",
		Description: `Starts 2,000 streams from old indices while other clients write, and counts those
that do not get all events; measures the memory for a stream that is not read; and
connects more clients than a member may have open files. Fails if a value is beyond
its bound.`,
		Flags: []cli.Flag{program.Names("only", names, "the `PARTS` to measure")},
		Do: func(ctx context.Context, r *experiment.Run) (err error) {
			for _, p := range limitsParts {
				if slices.Contains(strings.Split(r.String("only"), ","), p.name) {
					err = errors.Join(err, p.run(ctx, limits.Config{Program: r.Program, Dir: r.Dir, Report: r.Out}))
				}
			}
			return err
		},
	}.Command()
}

func soakCommand() *cli.Command {
	return experiment.Experiment{
		Name:  "soak",
		Usage: "load members, stop and kill them, and check that nothing is lost and nothing grows",
		Description: `Starts three members, measures their maximum rate, and loads them with a share of
it for the given time, while members are stopped, killed and paused. Fails if
goroutines, descriptors, memory or disk of a member grow, if one exits by itself,
if a request gets no answer while no member is disturbed, if an acknowledged change
is missing at the end, or if members have different histories. docs/testing.md says more.`,
		Flags: []cli.Flag{
			program.Duration("for", time.Hour, soak.LeastFor, 1000*time.Hour, "`TIME` for which the load lasts"),
			program.Int("load", 70, 1, 99, "`PERCENT` of the maximum rate to use"),
			seedFlag(),
			program.Text("out", "", "`FILE` for the picture, as bin/soak.svg"),
		},
		Do: func(ctx context.Context, r *experiment.Run) error {
			if !r.Program.Ops {
				return program.Usage(r.Command, "--bin %s: shows no metrics; name a holdfast", r.String("bin"))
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

func patroniCommand() *cli.Command {
	return experiment.Experiment{
		Name:  "patroni",
		Usage: "kill members under a Patroni, and fail if its primary is demoted",
		Description: `Starts three members and three PostgreSQL with their Patroni, which uses the v2 API
with its default times. Several times a member comes back at the moment at which the
next one is killed. Prints the messages of each Patroni.
Needs Debian's packages patroni and postgresql.`,
		Flags: []cli.Flag{
			program.Int("returns", 3, 1, patroni.MaxReturns, "`NUMBER` of times that a member comes back"),
			program.Duration("away", 75*time.Second, time.Second, patroni.MaxAway, "`TIME` for which it was away"),
			&cli.BoolFlag{Name: "secured", Usage: "use TLS everywhere, and a user who may only write Patroni's keys", Local: true},
		},
		Do: func(ctx context.Context, r *experiment.Run) error {
			report, err := patroni.Run(ctx, patroni.Config{
				Program: r.Program, Dir: r.Dir, Returns: r.Int("returns"), Away: r.Duration("away"), Secured: r.Bool("secured"), Progress: r.Progress,
			})
			if report == nil {
				return err
			}
			return errors.Join(err, report.Write(r.Out), report.Err())
		},
	}.Command()
}
