package sim

import (
	"errors"
	"fmt"
	"io"

	"holdfast/sim/engine"
	"holdfast/sim/plan"
)

// MaxModuleBytes bounds the guest module.
const MaxModuleBytes = 256 << 20

var (
	// ErrOptions is wrapped by errors about invalid options.
	ErrOptions = errors.New("invalid option")
	// ErrModule is wrapped by errors about a guest module that cannot be run.
	ErrModule = engine.ErrModule
)

// Options configures a run. The embedded options, Mutant, Module and Before fully determine the run. If Decisions is set,
// only it and the two modules do. The other fields control output and inspection.
type Options struct {
	plan.Options
	Module []byte // the guest, built by guestbuild.Guest
	// Before is an optional guest of an earlier version, from which members are upgraded if MixedVersions is set.
	Before []byte
	// Mutant is the ID of the mutant to enable, if any. Module must be built with guestbuild.Options.Mutants.
	Mutant string
	// Decisions is an optional decision log to replay. It overrides the embedded options.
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
	case o.MixedVersions && len(o.Before) == 0:
		return fmt.Errorf("%w: before: a run with mixed versions requires the module of the earlier version", ErrOptions)
	}
	if err := o.Options.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return nil
}

// Decide returns the plan and faults of the run, either from o.Decisions or derived from the seed.
func (o *Options) Decide() Decisions {
	if o.Decisions != nil {
		return *o.Decisions
	}
	d := Decisions{Seed: o.Seed, Plan: plan.Draw(o.Options)}
	d.Plan.Mutant = o.Mutant
	d.Faults = plan.Schedule(o.Options, &d.Plan)
	return d
}
