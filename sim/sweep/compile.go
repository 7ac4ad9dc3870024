package sweep

import (
	"context"
	"fmt"
	"io"
	"time"

	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/guestbuild"
	"holdfast/sim/plan"
)

// compileTimeout replaces a scenario's timeout while a worker compiles its modules. It only guards against a hang.
const compileTimeout = time.Hour

// compiling is the status line while a module is compiled or loaded from the cache.
const compiling = "compiling the guest to machine code (slow only the first time)"

// Build builds a guest module, and shows progress on stderr.
func Build(ctx context.Context, o guestbuild.Options, stderr io.Writer) error {
	defer ShowProgress(stderr, "building "+o.Out)()
	return guestbuild.Guest(ctx, o)
}

// Compile returns a runtime for the modules of o, and shows progress on stderr. Set o.Runtime to the result, so that
// compilation does not count against the time limit of a run. The caller must close the runtime.
func Compile(ctx context.Context, o sim.Options, stderr io.Writer) (*engine.Runtime, error) {
	defer ShowProgress(stderr, compiling)()
	return engine.NewRuntime(ctx, o.CacheDir, o.Modules()...)
}

// warmCache fills the compilation cache for the workers, so that compilation does not count against any limit.
func warmCache(ctx context.Context, play runner, s Scenario, bar *progress) error {
	defer bar.start(compiling)()
	s.Seed = 0
	s.Nodes = plan.MinNodes
	s.Duration = plan.MinDuration
	s.Recovery = false
	s.Harmless = false
	s.Faults = nil
	s.Workloads = nil
	s.UntilStep = 1
	s.Twice = false
	s.Timeout = compileTimeout
	o := play(ctx, s)
	if o.report == nil {
		return fmt.Errorf("compile %s: %w", s.Module, o.err)
	}
	return nil
}
