package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen/suite"
	"holdfast/sim/fault"
	"holdfast/sim/plan"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

// Default durations of the client workloads, in virtual time.
const (
	defaultDuration     = 14 * time.Second
	determinismDuration = 20 * time.Second
)

// Maximum flag values.
const (
	maxSeeds = 1_000_000
	maxJobs  = 256
	maxOps   = 10_000
)

func seedFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "seed", Value: "0x1", Usage: "`NUMBER` that determines every random choice in the run"},
	}
}

func scenarioFlags(duration time.Duration) []cli.Flag {
	return []cli.Flag{
		&cli.IntFlag{
			Name: "nodes", DefaultText: "chosen by the seed",
			Usage: fmt.Sprintf("number of members of a static cluster, %d to %d", plan.MinNodes, plan.MaxNodes),
		},
		&cli.DurationFlag{Name: "duration", Value: duration, Usage: "how long clients run, in virtual time; doubled in a fault run, and quadrupled in a recovery or harmless run"},
		&cli.StringSliceFlag{
			Name: "workload", DefaultText: "chosen by the seed",
			Usage: "`NAMES` of the client workloads to run: " + strings.Join(suite.Workloads(), " ") + ", or " +
				sweep.None,
		},
		&cli.StringSliceFlag{
			Name: "faults", DefaultText: "chosen by the seed",
			Usage: "`ACTIONS` of the faults to inject, optionally with a variant as in partition/ring: " + strings.Join(fault.Actions(), " ") + ", or " + sweep.None,
		},
		&cli.StringFlag{
			Name: "formation", DefaultText: "chosen by the seed",
			Usage: "cluster formation `MODE`: " + strings.Join(plan.FormationModes(), " ") + ", or " + plan.AnyFormation,
		},
		&cli.StringFlag{
			Name: "schedule", DefaultText: "chosen by the seed",
			Usage: "`KIND` of goroutine scheduling in members: " + plan.ScheduleUniform + " " + plan.SchedulePriority,
		},
		&cli.BoolFlag{Name: "recovery", Usage: "measure recovery times, with one fault at a time, as some seeds do without this flag"},
		&cli.BoolFlag{Name: "harmless", Usage: "inject only brief stalls, which must cause nothing but delays, as some seeds do without this flag"},
		&cli.StringFlag{Name: "mutant", Usage: "`ID` of the mutant to enable in a module built by mutants or guest --mutants"},
		&cli.Int64Flag{
			Name:        "ops",
			DefaultText: "chosen by the seed",
			Usage:       "total target rate of all clients, in operations per virtual second",
		},
		&cli.DurationFlag{Name: "pace", DefaultText: "chosen by the seed", Usage: "mean virtual time between faults"},
	}
}

func moduleFlags() []cli.Flag { return moduleFlagsFor(sweep.DefaultModule, "make guest") }

// moduleFlagsFor is like moduleFlags, but with a different default module. builder is the command that builds the
// module.
func moduleFlagsFor(module, builder string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "module", Value: module, Usage: "guest module `FILE`, built by " + builder},
		&cli.StringFlag{
			Name:  "cache",
			Usage: "cache `DIRECTORY` for compiled modules (default: the user's cache directory)",
		},
		&cli.DurationFlag{Name: "wall", Value: 10 * time.Minute, Usage: "real-time limit for each run, excluding compilation"},
	}
}

// manyFlags returns the flags of the commands that run a range of seeds.
func manyFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "from", Value: "0x1", Usage: "`NUMBER` of the first seed; later seeds are consecutive"},
		&cli.IntFlag{Name: "seeds", Value: 20, Usage: "number of seeds to run"},
		&cli.IntFlag{Name: "jobs", Value: 2, Usage: "number of processes to run in parallel"},
		verboseFlag("statistics about the runs"),
	}
}

func verboseFlag(details string) cli.Flag {
	return &cli.BoolFlag{Name: "verbose", Usage: "also print " + details}
}

func keepFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "keep", Value: "bin/sim-failures", Usage: "`DIRECTORY` for the decision logs of failing seeds"},
	}
}

// readModules reads the moduleFlags and beforeFlags of a command.
func readModules(c *cli.Command) (sweep.Scenario, error) {
	s := sweep.Scenario{
		Module:   c.String("module"),
		Before:   c.String("before"),
		CacheDir: c.String("cache"),
		Timeout:  c.Duration("wall"),
		Commit:   program.Revision(),
	}
	if s.Timeout <= 0 {
		return s, sweep.Usagef("wall: invalid value %v; must be greater than zero", s.Timeout)
	}
	return s, nil
}

// readScenario reads the scenarioFlags and moduleFlags of a command. The caller sets the seed.
func readScenario(c *cli.Command) (sweep.Scenario, error) {
	s, err := readModules(c)
	if err != nil {
		return s, err
	}
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return s, err
	}
	s.Nodes = c.Int("nodes")
	s.Duration = c.Duration("duration")
	s.OpsPerSecond = c.Int64("ops")
	s.Pace = c.Duration("pace")
	if s.Nodes != 0 && (s.Nodes < plan.MinNodes || s.Nodes > plan.MaxNodes) {
		return s, sweep.Usagef("nodes: invalid value %d; must be between %d and %d", s.Nodes, plan.MinNodes, plan.MaxNodes)
	}
	if s.Duration < plan.MinDuration || s.Duration > plan.MaxDuration {
		return s, sweep.Usagef("duration: invalid value %v; must be between %v and %v",
			s.Duration, plan.MinDuration, plan.MaxDuration)
	}
	if s.OpsPerSecond < 0 || s.OpsPerSecond > maxOps {
		return s, sweep.Usagef("ops: invalid value %d; must be between 1 and %d, or 0 to let the seed choose",
			s.OpsPerSecond, maxOps)
	}
	if s.Pace < 0 || s.Pace > plan.MaxPace {
		return s, sweep.Usagef("pace: invalid value %v; must be at most %v, or 0 to let the seed choose",
			s.Pace, plan.MaxPace)
	}
	s.Schedule = c.String("schedule")
	if c.IsSet("schedule") && s.Schedule != plan.ScheduleUniform && s.Schedule != plan.SchedulePriority {
		return s, sweep.Usagef("schedule: unknown value %q; use %s or %s",
			s.Schedule, plan.ScheduleUniform, plan.SchedulePriority)
	}
	s.Recovery = c.Bool("recovery")
	s.Harmless = c.Bool("harmless")
	s.Mutant = c.String("mutant")
	s.Formation = c.String("formation")
	if known := append(plan.FormationModes(), plan.AnyFormation); c.IsSet("formation") &&
		!slices.Contains(known, s.Formation) {
		return s, sweep.Usagef("formation: unknown value %q; valid values: %s", s.Formation, strings.Join(known, " "))
	}
	if s.Workloads, err = names(c, "workload", suite.Workloads()); err != nil {
		return s, err
	}
	s.Faults, err = names(c, "faults", fault.Names())
	return s, err
}

// names returns the value of a list flag. The result is nil if the flag is not set, and empty if its value is "none".
func names(c *cli.Command, flag string, known []string) ([]string, error) {
	if !c.IsSet(flag) {
		return nil, nil
	}
	list := c.StringSlice(flag)
	if slices.Equal(list, []string{sweep.None}) {
		return []string{}, nil
	}
	for _, name := range list {
		if !slices.Contains(known, name) {
			return nil, sweep.Usagef("%s: unknown value %q; valid values: %s, or %s by itself",
				flag, name, strings.Join(known, " "), sweep.None)
		}
	}
	return list, nil
}

func readSeed(c *cli.Command, flag string) (uint64, error) {
	seed, err := strconv.ParseUint(c.String(flag), 0, 64)
	if err != nil {
		return 0, sweep.Usagef("%s: %q is not a 64-bit number; use a form such as 0x1f or 31", flag, c.String(flag))
	}
	return seed, nil
}

func readJobs(c *cli.Command) (int, error) {
	if jobs := c.Int("jobs"); jobs >= 1 && jobs <= maxJobs {
		return jobs, nil
	}
	return 0, sweep.Usagef("jobs: invalid value %d; must be between 1 and %d", c.Int("jobs"), maxJobs)
}

// beforeFlags returns the flags of the commands that support mixed-version runs.
func beforeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name:  "before",
			Usage: "guest module `FILE` of an earlier version; members start on it and are upgraded during the run (default: no upgrades)",
		},
	}
}
