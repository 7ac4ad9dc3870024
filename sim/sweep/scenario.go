package sweep

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/plan"
)

// DefaultModule is the path of the module that "make guest" builds.
const DefaultModule = "bin/guest.wasm"

// None is the value of --workload and --faults that selects an empty list.
const None = "none"

// Scenario holds the options that determine a run, in a form that can be sent to a worker or shown to the user.
type Scenario struct {
	plan.Options
	Mutant   string // mutant ID, or empty for none
	Module   string
	Before   string        // module of an earlier version, if any
	CacheDir string        // compilation cache; defaults to the user's cache directory
	Timeout  time.Duration // real-time limit
	Commit   string        // the simulator's commit
	// Decisions is the text of a decision log to replay. It overrides the fields that determine the plan.
	Decisions []byte
	// UntilStep, if nonzero, stops the run at that step. No decision log is written.
	UntilStep uint64
	// Twice repeats the run from its decision log and compares the steps.
	Twice bool
	// Record records the run for a diagnosis or a report, which takes more time and memory.
	Record bool
	// cpuLimit, if nonzero, is the CPU time after which the run is killed and counts as a liveness failure.
	cpuLimit time.Duration
}

// with returns a copy of s with the given seed.
func (s Scenario) with(seed uint64) Scenario {
	s.Seed = seed
	return s
}

// Args returns the "holdfast-sim run" flags that reproduce the scenario.
func (s Scenario) Args() []string {
	args := []string{"--seed", fmt.Sprintf("0x%x", s.Seed), "--duration", s.Duration.String()}
	if s.Nodes != 0 {
		args = append(args, "--nodes", strconv.Itoa(s.Nodes))
	}
	list := func(flag string, names []string) {
		switch {
		case names == nil:
		case len(names) == 0:
			args = append(args, flag, None)
		default:
			args = append(args, flag, strings.Join(names, ","))
		}
	}
	list("--workload", s.Workloads)
	list("--faults", s.Faults)
	if s.Formation != "" {
		args = append(args, "--formation", s.Formation)
	}
	if s.Harmless {
		args = append(args, "--harmless")
	}
	if s.Recovery {
		args = append(args, "--recovery")
	}
	if s.Mutant != "" {
		args = append(args, "--mutant", s.Mutant)
	}
	if s.Schedule != "" {
		args = append(args, "--schedule", s.Schedule)
	}
	if s.OpsPerSecond != 0 {
		args = append(args, "--ops", strconv.FormatInt(s.OpsPerSecond, 10))
	}
	if s.Pace != 0 {
		args = append(args, "--pace", s.Pace.String())
	}
	if s.Module != DefaultModule {
		args = append(args, "--module", s.Module)
	}
	return s.withBefore(args...)
}

// withBefore appends the --before flag to args if Before is set.
func (s Scenario) withBefore(args ...string) []string {
	if s.Before != "" {
		args = append(args, "--before", s.Before)
	}
	return args
}

// Load reads the modules and returns the simulator's options for the scenario.
func (s Scenario) Load() (o sim.Options, err error) {
	o = sim.Options{Options: s.Options, Mutant: s.Mutant, CacheDir: s.CacheDir, Commit: s.Commit, UntilStep: s.UntilStep}
	o.MixedVersions = s.Before != ""
	if s.Record {
		o.Recording = &sim.Recording{}
	}
	if o.CacheDir == "" {
		base, err := os.UserCacheDir()
		if err != nil {
			return o, Usagef("cache directory: %w; specify a directory with --cache", err)
		}
		o.CacheDir = filepath.Join(base, "holdfast-sim")
	}
	if o.Module, err = readModule(s.Module); err != nil {
		return o, err
	}
	if s.Before != "" {
		if o.Before, err = readModule(s.Before); err != nil {
			return o, fmt.Errorf("before: %w", err)
		}
	}
	if s.Decisions != nil {
		o.Decisions, err = sim.ReadDecisions(bytes.NewReader(s.Decisions))
	}
	return o, err
}

// hashes returns the module hashes in the format of [sim.Report.Line].
func (s Scenario) hashes() (string, error) {
	o, err := s.Load()
	if o.Before != nil {
		return engine.ModuleHash(o.Module) + " before=" + engine.ModuleHash(o.Before), err
	}
	return engine.ModuleHash(o.Module), err
}

// UsageError reports an invalid option or input file.
type UsageError struct{ error }

// Usagef formats a [UsageError].
func Usagef(format string, args ...any) error { return UsageError{error: fmt.Errorf(format, args...)} }

// exitFailed is the exit status for a failure that is not the verdict of a run.
const exitFailed = 1
