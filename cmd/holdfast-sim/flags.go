package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim"
	"holdfast/sim/mutant"

	"github.com/urfave/cli/v3"
)

// defaultModule is the file to which make guest writes the module.
const defaultModule = "bin/guest.wasm"

// Default virtual time during which clients work.
const (
	defaultDuration     = 10 * time.Second
	sweepDuration       = time.Minute
	determinismDuration = 20 * time.Second
	mutantDuration      = 14 * time.Second
)

// Limits of flags.
const (
	maxSeeds = 1_000_000
	maxJobs  = 256
	maxOps   = 10_000
)

// none is the value of --workload and --faults for the empty list.
const none = "none"

// anyFormation is the value of --formation with which consecutive seeds cycle through all modes.
const anyFormation = "any"

// scenario has the options that decide a run, in a form that can be passed to another process or
// shown to the user.
type scenario struct {
	seed     uint64
	nodes    int // 0: the seed's parity decides
	duration time.Duration
	// Nil: drawn from the seed.
	workloads, faults []string
	formation         string        // a mode, anyFormation or none; empty: none
	mutant            string        // an ID; empty: none
	schedule          string        // empty: drawn from the seed
	ops               int64         // operations a virtual second, 0: drawn
	pace              time.Duration // between two faults, 0: drawn
	module            string
	before            string // module of an earlier version; empty: none
	cache             string // empty: the user's
	wall              time.Duration
	// decisions is the name of a decision log that is played instead of a drawn plan. Then only the
	// modules, the cache and the wall time of the other fields are used.
	decisions string
	// wants has the probes for which the seed is in the corpus; nil: it is not.
	wants []string
}

func seedFlags() []cli.Flag {
	return []cli.Flag{&cli.StringFlag{Name: "seed", Value: "0x1", Usage: "`NUMBER` that determines every random choice in the run"}}
}

func scenarioFlags(nodes int, duration time.Duration) []cli.Flag {
	members := fmt.Sprintf("number of members, %d to %d", sim.MinNodes, sim.MaxNodes)
	if nodes == 0 {
		members += "; 0 lets the seed choose"
	}
	return []cli.Flag{
		&cli.IntFlag{Name: "nodes", Value: nodes, Usage: members},
		&cli.DurationFlag{Name: "duration", Value: duration, Usage: "how long clients run, in virtual time"},
		&cli.StringSliceFlag{
			Name: "workload", DefaultText: "chosen by the seed",
			Usage: "`NAMES` of the client workloads to run: " + strings.Join(jepsen.Workloads(), " ") + ", or " + none,
		},
		&cli.StringSliceFlag{
			Name: "faults", DefaultText: "chosen by the seed",
			Usage: "`KINDS` of faults to inject: " + strings.Join(sim.FaultKinds(), " ") + ", or " + none,
		},
		&cli.StringFlag{
			Name: "formation", DefaultText: "none; in a range of seeds, any for every eighth seed",
			Usage: "cluster formation `MODE`: " + strings.Join(sim.FormationModes(), " ") + ", " + anyFormation + ", or " + none,
		},
		&cli.StringFlag{
			Name: "schedule", DefaultText: "chosen by the seed",
			Usage: "`KIND` of goroutine scheduling in members: " + sim.ScheduleUniform + " " + sim.SchedulePriority,
		},
		&cli.StringFlag{Name: "mutant", Usage: "`ID` of the mutant to enable in a module built with guest --mutants"},
		&cli.Int64Flag{Name: "ops", DefaultText: "chosen by the seed", Usage: "total target rate of all clients, in operations per virtual second"},
		&cli.DurationFlag{Name: "pace", DefaultText: "chosen by the seed", Usage: "mean virtual time between faults"},
	}
}

func moduleFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "module", Value: defaultModule, Usage: "guest module `FILE`, built by make guest"},
		&cli.StringFlag{Name: "cache", Usage: "cache `DIRECTORY` for compiled modules (default: the user's cache directory)"},
		&cli.DurationFlag{Name: "wall", Value: 10 * time.Minute, Usage: "real-time limit for each run"},
	}
}

// manyFlags returns the flags of commands that play a range of seeds.
func manyFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "from", Value: "0x1", Usage: "`NUMBER` of the first seed; later seeds are consecutive"},
		&cli.IntFlag{Name: "seeds", Value: 20, Usage: "number of seeds to run"},
		&cli.IntFlag{Name: "jobs", Value: 2, Usage: "number of processes to run in parallel"},
	}
}

// readScenario reads the scenarioFlags and moduleFlags of a command. The caller sets the seed.
func readScenario(c *cli.Command) (scenario, error) {
	s := scenario{
		nodes: c.Int("nodes"), duration: c.Duration("duration"), ops: c.Int64("ops"), pace: c.Duration("pace"),
		module: c.String("module"), before: c.String("before"), cache: c.String("cache"), wall: c.Duration("wall"),
	}
	if s.nodes != 0 || c.Name == "run" || c.Name == "smoke" {
		if s.nodes < sim.MinNodes || s.nodes > sim.MaxNodes {
			return s, usagef("nodes: invalid value %d; must be between %d and %d", s.nodes, sim.MinNodes, sim.MaxNodes)
		}
	}
	if s.duration < sim.MinDuration || s.duration > sim.MaxDuration {
		return s, usagef("duration: invalid value %v; must be between %v and %v", s.duration, sim.MinDuration, sim.MaxDuration)
	}
	if s.ops < 0 || s.ops > maxOps {
		return s, usagef("ops: invalid value %d; must be between 1 and %d, or 0 to let the seed choose", s.ops, maxOps)
	}
	if s.pace < 0 || s.pace > sim.MaxPace {
		return s, usagef("pace: invalid value %v; must be at most %v, or 0 to let the seed choose", s.pace, sim.MaxPace)
	}
	if s.wall <= 0 {
		return s, usagef("wall: invalid value %v; must be greater than zero", s.wall)
	}
	s.schedule = c.String("schedule")
	if c.IsSet("schedule") && s.schedule != sim.ScheduleUniform && s.schedule != sim.SchedulePriority {
		return s, usagef("schedule: unknown value %q; use %s or %s", s.schedule, sim.ScheduleUniform, sim.SchedulePriority)
	}
	s.mutant = c.String("mutant")
	if _, known := mutant.ByID(s.mutant); c.IsSet("mutant") && !known {
		return s, usagef("mutant: unknown ID %q; valid IDs: %s", s.mutant, strings.Join(ids(mutant.All()), " "))
	}
	s.formation = c.String("formation")
	if known := append(sim.FormationModes(), anyFormation, none); c.IsSet("formation") && !slices.Contains(known, s.formation) {
		return s, usagef("formation: unknown value %q; valid values: %s", s.formation, strings.Join(known, " "))
	}
	var err error
	if s.workloads, err = names(c, "workload", jepsen.Workloads()); err != nil {
		return s, err
	}
	s.faults, err = names(c, "faults", sim.FaultKinds())
	return s, err
}

// names reads a list flag: nil if it is not given, empty if it is "none".
func names(c *cli.Command, flag string, known []string) ([]string, error) {
	if !c.IsSet(flag) {
		return nil, nil
	}
	list := c.StringSlice(flag)
	if slices.Equal(list, []string{none}) {
		return []string{}, nil
	}
	for _, name := range list {
		if !slices.Contains(known, name) {
			return nil, usagef("%s: unknown value %q; valid values: %s, or %s by itself", flag, name, strings.Join(known, " "), none)
		}
	}
	return list, nil
}

func readSeed(c *cli.Command, flag string) (uint64, error) {
	seed, err := strconv.ParseUint(c.String(flag), 0, 64)
	if err != nil {
		return 0, usagef("%s: %q is not a 64-bit number; use a form such as 0x1f or 31", flag, c.String(flag))
	}
	return seed, nil
}

func readJobs(c *cli.Command) (int, error) {
	if jobs := c.Int("jobs"); jobs >= 1 && jobs <= maxJobs {
		return jobs, nil
	}
	return 0, usagef("jobs: invalid value %d; must be between 1 and %d", c.Int("jobs"), maxJobs)
}

// with returns the scenario with another seed, and with the number of members that the seed
// decides, unless it was given. If no flag constrains the run, every eighth seed draws a formation.
func (s scenario) with(seed uint64) scenario {
	s.seed = seed
	if seed%8 == 4 && s.formation == "" && s.nodes == 0 && s.workloads == nil && s.faults == nil && s.pace == 0 && s.before == "" {
		s.formation = anyFormation
	}
	s.nodes = cmp.Or(s.nodes, clusterSizes[seed%uint64(len(clusterSizes))])
	return s
}

// clusterSizes is indexed by the seed. Its length is coprime to the number of themes, so each theme occurs with each size.
var clusterSizes = [...]int{3, 3, 5, 3, 4, 3, 3, 5, 3, 3, 5, 3, 7}

func formationMode(n uint64) string {
	modes := sim.FormationModes()
	return modes[n%uint64(len(modes))]
}

// command returns the subcommand that plays the scenario once.
func (s scenario) command() string {
	if s.decisions != "" {
		return "replay"
	}
	return "run"
}

// args returns the flags for its command or for smoke, without those that have their default
// values.
func (s scenario) args() []string {
	if s.decisions != "" {
		return append(s.withBefore("--module", s.module, "--other-module"), s.decisions)
	}
	return append([]string{"--seed", fmt.Sprintf("0x%x", s.seed)}, s.flags()...)
}

// flags returns the flags that are the same for every seed.
func (s scenario) flags() []string {
	args := []string{"--nodes", strconv.Itoa(s.nodes), "--duration", s.duration.String()}
	list := func(flag string, names []string) {
		switch {
		case names == nil:
		case len(names) == 0:
			args = append(args, flag, none)
		default:
			args = append(args, flag, strings.Join(names, ","))
		}
	}
	list("--workload", s.workloads)
	list("--faults", s.faults)
	if s.formation != "" {
		args = append(args, "--formation", s.formation)
	}
	if s.mutant != "" {
		args = append(args, "--mutant", s.mutant)
	}
	if s.schedule != "" {
		args = append(args, "--schedule", s.schedule)
	}
	if s.ops != 0 {
		args = append(args, "--ops", strconv.FormatInt(s.ops, 10))
	}
	if s.pace != 0 {
		args = append(args, "--pace", s.pace.String())
	}
	if s.module != defaultModule {
		args = append(args, "--module", s.module)
	}
	return s.withBefore(args...)
}

// withBefore adds the flag of the earlier version, if there is one.
func (s scenario) withBefore(args ...string) []string {
	if s.before != "" {
		args = append(args, "--before", s.before)
	}
	return args
}

// options returns the simulator's options for the scenario. It reads the modules.
func (s scenario) options() (sim.Options, error) {
	o, err := s.cached()
	if err != nil {
		return o, err
	}
	if o.Module, err = readModule(s.module); err == nil {
		o.Before, err = readBefore(s.before)
	}
	return o, err
}

// cached returns the options without the modules.
func (s scenario) cached() (sim.Options, error) {
	o := sim.Options{
		Seed: s.seed, Nodes: s.nodes, Duration: s.duration, Workloads: s.workloads, Faults: s.faults, OpsPerSecond: s.ops,
		Mutant: s.mutant, Schedule: s.schedule, Pace: s.pace, CacheDir: s.cache,
	}
	if s.formation == anyFormation {
		o.Formation = formationMode(s.seed)
	} else if s.formation != none {
		o.Formation = s.formation
	}
	var err error
	if o.CacheDir == "" {
		o.CacheDir, err = userCache()
	}
	return o, err
}

func userCache() (string, error) {
	base, err := os.UserCacheDir()
	if err != nil {
		return "", usagef("cache directory: %w; specify a directory with --cache", err)
	}
	return filepath.Join(base, "holdfast-sim"), nil
}
