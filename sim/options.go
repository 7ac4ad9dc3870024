package sim

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/engine"
)

// Limits of a run's options.
const (
	MinNodes        = 3
	MaxNodes        = 7
	MinDuration     = 8 * time.Second
	MaxDuration     = 24 * time.Hour
	MaxPace         = time.Hour // between two faults
	maxOpsPerSecond = 10_000
	// MaxModuleBytes bounds the guest module.
	MaxModuleBytes = 256 << 20
)

var (
	// ErrOptions is wrapped by errors about invalid options.
	ErrOptions = errors.New("invalid option")
	// ErrModule is wrapped by errors about a guest module that cannot be run.
	ErrModule = engine.ErrModule
)

// Options describes a run. Seed, Nodes, Duration, Workloads, Faults, Formation, Schedule, OpsPerSecond, Pace,
// Module and Before decide everything that happens. With Decisions, only that and the two modules
// do. The other fields only say what is written where.
type Options struct {
	Seed     uint64
	Nodes    int           // members, MinNodes to MaxNodes
	Duration time.Duration // virtual time during which clients work
	Module   []byte        // the guest, built by build.Guest
	// Before is the guest of an earlier version, for a run in which members are upgraded (see
	// Plan.Upgrades); nil: none.
	Before []byte
	// Workloads and Faults are names of jepsen.Workloads and of FaultKinds; nil: drawn from the
	// seed. An empty list of faults means none.
	Workloads []string
	Faults    []string
	// Formation is one of FormationModes, which then decides the number of nodes; empty: the cluster is static.
	Formation string
	// Mutant is the ID of the mutant that members run, if Module was built with build.Options.Mutants; empty: none.
	Mutant string
	// Schedule is ScheduleUniform or SchedulePriority; empty: drawn from the seed.
	Schedule string
	// OpsPerSecond is the target rate of all clients together; 0: drawn from the seed.
	OpsPerSecond int64
	// Pace is the mean time between two faults; 0: drawn from the seed.
	Pace time.Duration
	// Decisions is a decision log to be played instead of a drawn plan. It also decides seed, nodes
	// and duration.
	Decisions *Decisions
	// UntilStep stops the run at that step; 0: never. Verdict and hash are then those of an
	// unfinished run. No Log is written, because a replay of it would not stop there.
	UntilStep uint64

	Runtime  *engine.Runtime // compiled from Modules; nil: the run creates one
	CacheDir string          // for compiled modules; empty: none; not used if there is a Runtime
	Timeline io.Writer       // nil: none
	HashLog  io.Writer       // one line per step; nil: none
	Logs     io.Writer       // what processes print; nil: dropped
	History  io.Writer       // the history of the clients, JSON lines; nil: none
	Log      io.Writer       // the decision log; nil: none
	// Recording is filled with what happens; nil: nothing is recorded.
	Recording *Recording
	// Commit is the commit of the simulator's sources. It is written to the log, and a replay
	// compares it with that of the log.
	Commit string

	// Record asks for Report.Trace. Against is the trace of another run to compare with. A run that
	// differs stops at the first turn that does.
	Record  bool
	Against *engine.Trace

	memberArgs []string // additional arguments of members, for the toy members of tests
}

// Modules returns Module and, if set, Before.
func (o *Options) Modules() [][]byte {
	if len(o.Before) == 0 {
		return [][]byte{o.Module}
	}
	return [][]byte{o.Module, o.Before}
}

func (o *Options) check() error {
	switch {
	case len(o.Module) == 0 || len(o.Module) > MaxModuleBytes:
		return fmt.Errorf("%w: the size is %d bytes; expected 1 to %d", ErrModule, len(o.Module), MaxModuleBytes)
	case len(o.Before) > MaxModuleBytes:
		return fmt.Errorf("%w: the earlier version is %d bytes; expected at most %d", ErrModule, len(o.Before), MaxModuleBytes)
	case o.Decisions != nil && o.Decisions.Mixed() && len(o.Before) == 0:
		return fmt.Errorf("%w: before: the log includes members of an earlier version; provide module %s", ErrOptions, o.Decisions.Before)
	case o.UntilStep > 0 && o.Log != nil:
		return fmt.Errorf("%w: decision log: a log covers a complete run, but this run stops at step %d; omit one of the two options", ErrOptions, o.UntilStep)
	case o.Runtime != nil && !o.Runtime.Has(o.Modules()...):
		return fmt.Errorf("%w: runtime: it has other modules or is no longer usable; create a runtime for the modules of this run", ErrOptions)
	case o.Decisions != nil:
		return o.Decisions.check()
	case o.Nodes < MinNodes || o.Nodes > MaxNodes:
		return fmt.Errorf("%w: nodes: %d; must be between %d and %d", ErrOptions, o.Nodes, MinNodes, MaxNodes)
	case o.Duration < MinDuration || o.Duration > MaxDuration:
		return fmt.Errorf("%w: duration: %v; must be between %v and %v", ErrOptions, o.Duration, MinDuration, MaxDuration)
	}
	if o.Pace < 0 || o.Pace > MaxPace {
		return fmt.Errorf("%w: %v between faults; must be at most %v", ErrOptions, o.Pace, MaxPace)
	}
	if o.OpsPerSecond < 0 || o.OpsPerSecond > maxOpsPerSecond {
		return fmt.Errorf("%w: %d operations per second; must be at most %d", ErrOptions, o.OpsPerSecond, maxOpsPerSecond)
	}
	if len(o.Workloads) > maxWorkloads {
		return fmt.Errorf("%w: %d workloads; must be at most %d", ErrOptions, len(o.Workloads), maxWorkloads)
	}
	for _, name := range o.Workloads {
		if !slices.Contains(workloadNames(), name) {
			return fmt.Errorf("%w: workload: %q; valid values: %s", ErrOptions, name, strings.Join(workloadNames(), " "))
		}
	}
	if s := o.Schedule; s != "" && s != ScheduleUniform && s != SchedulePriority {
		return fmt.Errorf("%w: schedule: %q; use %s or %s", ErrOptions, s, ScheduleUniform, SchedulePriority)
	}
	for _, name := range o.Faults {
		if faultKind(name) == nil {
			return fmt.Errorf("%w: fault: %q; valid values: %s", ErrOptions, name, strings.Join(FaultKinds(), " "))
		}
		if !faultKind(name).fits(o.Formation != "") {
			return fmt.Errorf("%w: fault: %q is not compatible with formation %q; see docs/simulator.md", ErrOptions, name, o.Formation)
		}
	}
	switch {
	case o.Formation == "":
	case !slices.Contains(FormationModes(), o.Formation):
		return fmt.Errorf("%w: formation: %q; valid values: %s", ErrOptions, o.Formation, strings.Join(FormationModes(), " "))
	case len(o.Before) > 0 || o.Workloads != nil && len(o.Workloads) == 0 || slices.Contains(o.Workloads, jepsen.RightsWorkload):
		return fmt.Errorf("%w: formation: not supported with authenticated clients or mixed versions; change the workloads, or omit the earlier version", ErrOptions)
	}
	return nil
}
