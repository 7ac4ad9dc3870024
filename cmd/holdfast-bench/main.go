package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen/bench"
)

func main() { program.Main(run) }

// run executes a command line and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return program.Run(ctx, &cli.Command{
		Name:   "holdfast-bench",
		Usage:  "benchmark Holdfast and compare it with etcd or another build",
		Writer: stdout, ErrWriter: stderr,
		Commands: []*cli.Command{runCommand()},
	}, args)
}

func runCommand() *cli.Command {
	sizes := bench.FullSizes()
	return experiment.Experiment{
		Name:  "run",
		Usage: "start stores, run benchmarks, and check their thresholds",
		Description: `Runs the benchmarks that match --only and support the --against store. The thresholds for ratios
apply to etcd; to compare two Holdfast builds, use --min-ratio.

The latency/ benchmarks use the v3 API with TLS and authentication, and delay the network between
the members and their disk syncs. They need strace, and ignore --slices and --slice.
command/lists needs etcdctl37 in the directory of etcd37. Benchmarks:

  ` + strings.Join(bench.Names(), "\n  "),
		Flags: []cli.Flag{
			program.Int("slices", 9, 1, 1000, "`COUNT` of time slices per store and load"),
			program.Duration("slice", 2*time.Second, 10*time.Millisecond, 10*time.Minute, "`DURATION` of each time slice"),
			&cli.FloatFlag{
				Name: "min-ratio", HideDefault: true,
				Usage:     "fail if throughput, per second or per CPU second, is below `RATIO` times that of the --against store",
				Validator: func(r float64) error { return program.InBounds(r, 0, 1000) },
			},
			program.Text("json", "", "write all samples as JSON to `FILE`, or - for standard output"),
			program.Text("against", "etcd",
				"executable `FILE` to compare with: etcd, etcd35, etcd37, or another holdfast; empty for none"),
			program.Text("only", "^load/", "run the benchmarks whose names match `REGEXP`"),
			program.Int("rounds", sizes.Rounds, 1, 1000, "`COUNT` of leader failures and of empty starts per store"),
			&cli.FloatFlag{
				Name: "size", Value: 1,
				Usage:     "multiply the sizes of the large/ benchmarks by `FACTOR`",
				Validator: func(factor float64) error { return program.InBounds(factor, 0.001, 10) },
			},
		},
		Others: []string{"against"},
		Do: func(ctx context.Context, r *experiment.Run) error {
			only, err := regexp.Compile(r.String("only"))
			if err != nil {
				return program.Usage(r.Command, "--only: %v", err)
			}
			sizes.Rounds = r.Int("rounds")
			config := bench.Config{
				Program:  r.Program,
				Against:  r.Others["against"],
				Dir:      r.Dir,
				Only:     only,
				MinRatio: r.Float("min-ratio"),
				Slices:   r.Int("slices"),
				Slice:    r.Duration("slice"),
				Sizes:    sizes.Scale(r.Float("size")),
				Progress: r.Progress,
			}
			if err := config.Validate(); err != nil {
				return program.Usage(r.Command, "%v", err)
			}
			report, err := bench.Run(ctx, config)
			return errors.Join(err, writeReport(r.Command, report), report.Err())
		},
	}.Command()
}

// writeReport prints the table and writes the file that --json specifies.
func writeReport(cmd *cli.Command, report *bench.Report) error {
	out := cmd.Root().Writer
	name := cmd.String("json")
	if name != "-" {
		if err := report.WriteText(out); err != nil || name == "" {
			return err
		}
	}
	text, err := json.MarshalIndent(report, "", "  ")
	if err != nil {
		return fmt.Errorf("--json: %w", err)
	}
	text = append(text, '\n')
	if name == "-" {
		_, err = out.Write(text)
	} else if err = os.WriteFile(name, text, 0o644); err != nil {
		err = fmt.Errorf("--json: %w; specify a writable file", err)
	}
	return err
}
