package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen/bootstrap"
	"holdfast/jepsen/health"
	"holdfast/jepsen/mistakes"
	"holdfast/jepsen/redis"
)

// memberCommands returns the commands about clusters and their members.
func memberCommands() []*cli.Command {
	network := program.Text("network", "127.0.0", "first three `OCTETS` of the IP addresses to use; ports 2379, 2380, and 4200 must be free on them")
	return []*cli.Command{
		experiment.Experiment{
			Name:  "bootstrap",
			Usage: "follow Consul's manual bootstrapping guide, and test common mistakes",
			Description: `Starts servers and client agents as described in the guide, each on its own address, and
prints one line per step. Then reproduces common mistakes and prints a table of the results.`,
			Flags: []cli.Flag{network},
			Do: func(ctx context.Context, r *experiment.Run) error {
				turns, err := bootstrap.Run(ctx, bootstrap.Config{Program: r.Program, Dir: r.Dir, Network: r.String("network"), Out: r.Out})
				if err != nil {
					return err
				}
				fmt.Fprintln(r.Out)
				return bootstrap.WriteTable(r.Out, turns)
			},
		}.Command(),
		experiment.Experiment{
			Name:  "redis",
			Usage: "create clusters with the Redis Enterprise scripts, and test node failures",
			Description: `Runs each script in several ways: one node at a time, on all nodes concurrently, with agents
that start late, twice in a row, and after a failed attempt. Then replaces a lost node under
load, recovers clusters from surviving nodes, sends hostile requests, and triggers every
error code (which requires root). Stops at the first step with an unexpected result.`,
			Flags:  []cli.Flag{network, program.Text("faults", experiment.Faults, "executable `FILE` built by \"make faults\"")},
			Others: []string{"faults"},
			Do: func(ctx context.Context, r *experiment.Run) error {
				return redis.Run(ctx, redis.Config{Program: r.Program, Faults: r.Others["faults"], Dir: r.Dir, Network: r.String("network"), Out: r.Out})
			},
		}.Command(),
		experiment.Experiment{
			Name:  "health",
			Usage: "trigger every cluster health state and check that it is reported consistently",
			Description: `Kills members, starts nodes without a cluster, and makes members diverge. Checks that each
state and its cause appear in the status endpoint, /readyz, the metrics, and
"holdfast status". Prints a table of the results.`,
			Do: func(ctx context.Context, r *experiment.Run) error {
				seen, err := health.Run(ctx, health.Config{Program: r.Program, Dir: r.Dir, Out: r.Out})
				if err != nil {
					return err
				}
				fmt.Fprintln(r.Out)
				return health.WriteTable(r.Out, seen)
			},
		}.Command(),
		scenarios("mistakes", experiment.Daemon, mistakes.Scenarios(), "reproduce operator mistakes with member identities and check for lost writes",
			`Starts members with inconsistent member lists, with lost, swapped, cloned, or outdated data
directories, and at the addresses of other members. Fails if an acknowledged key is lost or
an error message does not explain how to fix the problem.`),
		scenarios("recovery", experiment.Faults, mistakes.Recoveries(), "destroy two of three disks and recover the cluster from the surviving member",
			`Runs "holdfast recover" on the surviving member, both when it kept running and after a
restart. The lost members then return, one with its old disk and one with an empty disk.
Also kills the recovery at every disk operation. Fails if an acknowledged key is lost or an
error message does not explain how to fix the problem.`),
	}
}

// maxCount limits counts of runs.
const maxCount = 1_000_000

// scenarios is a command that plays scenarios.
func scenarios(name, bin string, all []mistakes.Scenario, usage, description string) *cli.Command {
	return experiment.Experiment{
		Name: name, Usage: usage, Description: description, Bin: bin,
		Flags: []cli.Flag{
			program.Text("row", "", "run only scenarios whose name contains `TEXT`"),
			program.Int("runs", 3, 1, maxCount, "`NUMBER` of runs per scenario"),
			program.Int("beside", 4, 1, maxCount, "`NUMBER` of parallel runs"),
		},
		Do: func(ctx context.Context, r *experiment.Run) error {
			cfg := mistakes.Config{Program: r.Program, Dir: r.Dir, Runs: r.Int("runs"), Beside: r.Int("beside"), Progress: r.Progress}
			cfg.Scenarios = slices.DeleteFunc(slices.Clone(all), func(s mistakes.Scenario) bool { return !strings.Contains(s.Name, r.String("row")) })
			if len(cfg.Scenarios) == 0 {
				return program.Usage(r.Command, "--row %q does not match the name of any scenario", r.String("row"))
			}
			results, err := mistakes.Run(ctx, cfg)
			if err != nil {
				return err
			}
			err = mistakes.WriteTable(r.Out, results)
			for _, result := range results {
				for _, wrong := range result.Wrong {
					err = errors.Join(err, fmt.Errorf("%s: %s", result.Name, wrong))
				}
			}
			return err
		},
	}.Command()
}
