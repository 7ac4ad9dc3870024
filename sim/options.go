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
	MaxPace         = time.Hour // mean interval between faults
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

// Options configures a run. Seed, Nodes, Duration, Workloads, Faults, Formation, Mutant, Schedule, OpsPerSecond, Pace,
// Module and Before fully determine the run. If Decisions is set, only it and the two modules do. The other fields
// control output and inspection.
type Options struct {
	Seed     uint64
	Nodes    int           // number of members, from MinNodes to MaxNodes
	Duration time.Duration // virtual time during which clients send requests
	Module   []byte        // the guest, built by build.Guest
	// Before is an optional guest of an earlier version, from which members are upgraded (see Plan.Upgrades).
	Before []byte
	// Workloads and Faults list names from jepsen.Workloads and FaultKinds. If nil, they are derived from the seed. An
	// empty, non-nil Faults disables faults.
	Workloads []string
	Faults    []string
	// Formation is one of FormationModes and overrides Nodes. If it is empty, the cluster is static.
	Formation string
	// Mutant is the ID of the mutant to enable, if any. Module must be built with build.Options.Mutants.
	Mutant string
	// Schedule is ScheduleUniform or SchedulePriority. If empty, it is derived from the seed.
	Schedule string
	// OpsPerSecond is the target rate across all clients. If zero, it is derived from the seed.
	OpsPerSecond int64
	// Pace is the mean interval between faults. If zero, it is derived from the seed.
	Pace time.Duration
	// Decisions is an optional decision log to replay. It overrides Seed, Nodes and Duration.
	Decisions *Decisions
	// UntilStep, if nonzero, stops the run at that step. The verdict and hash then describe a partial run. It cannot be
	// combined with Log, because a replay would not stop at the same step.
	UntilStep uint64

	Runtime  *engine.Runtime // compiled from Modules; if nil, Run creates one
	CacheDir string          // optional cache for compiled modules; ignored if Runtime is set
	Timeline io.Writer       // optional; receives the timeline
	HashLog  io.Writer       // optional; receives one line per step
	Logs     io.Writer       // optional; receives the output of all processes
	History  io.Writer       // optional; receives the client history as JSON lines
	Log      io.Writer       // optional; receives the decision log
	// Recording, if not nil, collects the events of the run.
	Recording *Recording
	// Commit is the simulator's source revision. It is written to the decision log and compared on replay.
	Commit string

	// Record enables Report.Trace. Against is an optional trace of another run to compare with. The run stops at the
	// first turn that differs.
	Record  bool
	Against *engine.Trace

	memberArgs []string // extra arguments for the toy members used in tests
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
		return fmt.Errorf("%w: the earlier version is %d bytes; expected at most %d",
			ErrModule, len(o.Before), MaxModuleBytes)
	case o.Decisions != nil && o.Decisions.Mixed() && len(o.Before) == 0:
		return fmt.Errorf("%w: before: the log includes members of an earlier version; provide module %s",
			ErrOptions, o.Decisions.Before)
	case o.UntilStep > 0 && o.Log != nil:
		return fmt.Errorf(
			"%w: decision log: a log covers a complete run, but this run stops at step %d; omit one of the two options",
			ErrOptions, o.UntilStep)
	case o.Runtime != nil && !o.Runtime.Has(o.Modules()...):
		return fmt.Errorf(
			"%w: runtime: it has other modules or is no longer usable; create a runtime for the modules of this run",
			ErrOptions)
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
			return fmt.Errorf("%w: fault: %q is not compatible with formation %q; see docs/simulator.md",
				ErrOptions, name, o.Formation)
		}
	}
	switch {
	case o.Formation == "":
	case !slices.Contains(FormationModes(), o.Formation):
		return fmt.Errorf("%w: formation: %q; valid values: %s",
			ErrOptions, o.Formation, strings.Join(FormationModes(), " "))
	case len(o.Before) > 0 || o.Workloads != nil && len(o.Workloads) == 0 ||
		slices.Contains(o.Workloads, jepsen.AccessWorkload) || slices.ContainsFunc(o.Workloads, jepsen.IsV3):
		return fmt.Errorf("%w: formation: not supported with authenticated clients, v3 clients or mixed versions; change the workloads, or omit the earlier version",
			ErrOptions)
	}
	return nil
}
