package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen/floors"
	"holdfast/jepsen/versus"
)

// self returns a command of this program in a process of its own.
func self(command string) ([]string, error) {
	path, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the current executable: %w", err)
	}
	return []string{path, command}, nil
}

func floorsCommand() *cli.Command {
	return experiment.Experiment{
		Name:  "floors",
		Usage: "compare Holdfast with etcd under load and check the ratios against thresholds",
		Description: `Starts both stores, first with one member and then with three, and measures each benchmark
in alternating time slices. Prints the median, minimum, and maximum ratio. Fails if a ratio
misses its threshold or could not be measured.`,
		Flags: []cli.Flag{
			program.Text("against", "etcd", "executable `FILE` to compare with: etcd with the v2 API, consul, or an earlier holdfast"),
			&cli.FloatFlag{Name: "least", Usage: "minimum `RATIO` for all benchmarks, replacing their own thresholds; use it when --against is an earlier holdfast"},
			program.Text("only", "", "run only benchmarks whose name contains `TEXT`, such as \"PUT, 1 members\""),
			&cli.BoolFlag{Name: "tls", Usage: "use TLS for client connections to both stores"},
			&cli.BoolFlag{Name: "users", Usage: "authenticate Holdfast's clients with a user name and password"},
			program.Int("slices", 9, floors.MinSlices, floors.MaxSlices, "`NUMBER` of time slices per store and benchmark"),
			program.Duration("slice", 2*time.Second, floors.MinSlice, floors.MaxSlice, "`DURATION` of each time slice"),
		},
		Others: []string{"against"},
		Do: func(ctx context.Context, r *experiment.Run) error {
			cfg := floors.Config{
				Ours: r.Program, Theirs: r.Others["against"], Dir: r.Dir, Least: r.Float("least"), TLS: r.Bool("tls"), Users: r.Bool("users"),
				Only: r.String("only"), Slices: r.Int("slices"), Slice: r.Duration("slice"), Progress: r.Progress,
			}
			if err := cfg.Check(); err != nil {
				return program.Usage(r.Command, "%v", err)
			}
			var err error
			if cfg.Bare, err = self("bare"); err != nil {
				return err
			}
			report, err := floors.Run(ctx, cfg)
			return errors.Join(err, report.Write(r.Out), report.Err())
		},
	}.Command()
}

func steadyCommand() *cli.Command {
	return experiment.Experiment{
		Name:        "steady",
		Usage:       "write to a three-member cluster at full speed and check that the leader does not change",
		Description: "Runs 256 clients that send PUT requests to the leader, and reads the term of every member\nonce per second.",
		Flags:       []cli.Flag{program.Duration("for", 5*time.Minute, time.Second, time.Hour, "`DURATION` of the test")},
		Do: func(ctx context.Context, r *experiment.Run) error {
			s, err := floors.KeepWriting(ctx, floors.Config{Ours: r.Program, Dir: r.Dir, Progress: r.Progress}, r.Duration("for"))
			if err != nil {
				return err
			}
			fmt.Fprintf(r.Out, "%.0f writes per second; observed terms %v in %d samples over %v\n",
				s.Load.Targets[0].PerSecond.Median, s.Terms, s.Looks, r.Duration("for"))
			return s.Err()
		},
	}.Command()
}

func versusCommand() *cli.Command {
	return sideBySide(experiment.Experiment{
		Name:  "versus",
		Usage: "compare failover, startup, and a store of a million keys with etcd 3.6",
		Description: `Starts both stores with their default settings and measures them alternately. Prints the
median, minimum, and maximum values and the ratio of the medians. Fails if a ratio exceeds
its threshold or could not be measured.`,
		Flags: []cli.Flag{
			program.Text("against", "bin/etcd36", "executable `FILE` to compare with: the etcd built by \"make etcd36\", or another holdfast"),
			program.Names("only", versus.Parts, "`PARTS` of the benchmark to run"),
			program.Int("rounds", 20, 1, versus.MaxRounds, "`NUMBER` of leader kills and of empty starts per store"),
			program.Int("keys", 1_000_000, 1, versus.MaxKeys, "`NUMBER` of keys, each with a 256-byte value"),
		},
	}, versus.Run)
}

func returningCommand() *cli.Command {
	return sideBySide(experiment.Experiment{
		Name:  "returning",
		Usage: "compare follower recovery and replication latency with etcd 3.4",
		Description: `Starts a three-member cluster of each store, kills a follower, and restarts it. Measures the
time until the follower serves a read and until it takes part in a commit. Also measures how
long a write takes to reach the followers, and the resource usage of an idle cluster. Fails
if a result misses its threshold or could not be measured.`,
		Flags: []cli.Flag{
			program.Text("against", "etcd", "executable `FILE` to compare with: etcd or another holdfast"),
			program.Names("only", versus.ReturnParts, "`PARTS` of the benchmark to run"),
			program.Int("rounds", 3, 1, versus.MaxRounds, "`NUMBER` of repetitions for each downtime and for the catch-up test"),
			program.Int("keys", 100_000, 1, versus.MaxKeys, "`NUMBER` of keys that the follower must catch up on"),
		},
	}, versus.Return)
}

// sideBySide is a command that compares two stores by parts.
func sideBySide(e experiment.Experiment, run func(context.Context, versus.Config) (*versus.Report, error)) *cli.Command {
	e.Others = []string{"against"}
	e.Do = func(ctx context.Context, r *experiment.Run) error {
		report, err := run(ctx, versus.Config{
			Ours: r.Program, Theirs: r.Others["against"], Dir: r.Dir, Only: strings.Split(r.String("only"), ","),
			Rounds: r.Int("rounds"), Keys: r.Int("keys"), Plan: versus.FullPlan(), Progress: r.Progress,
		})
		if report == nil {
			return err
		}
		return errors.Join(err, report.Write(r.Out), report.Err())
	}
	return e.Command()
}
