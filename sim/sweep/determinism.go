package sweep

import (
	"context"
	"fmt"
	"io"

	"holdfast/sim"
)

// Determinism runs each seed twice and stops at the first mismatch. It returns the exit status. Steps are compared even
// if a checker timed out.
func Determinism(ctx context.Context, r Range, stdout, stderr io.Writer) (int, error) {
	module, err := r.Scenario.hashes()
	if err != nil {
		return 0, err
	}
	ws := &workerPool{}
	defer ws.close()
	bar := newProgress(stderr)
	if err := warmCache(ctx, ws.run, r.Scenario, bar); err != nil {
		return 0, err
	}
	r.Scenario.Twice = true
	return checkDeterministic(ctx, r, module, ws.run, stdout, bar)
}

func checkDeterministic(ctx context.Context, r Range, module string, play runner, stdout io.Writer, bar *progress) (int, error) {
	next := uint64(0)
	equal := 0
	undecided := 0
	bad := (*runResult)(nil)
	each(ctx, r.Jobs,
		func() (Scenario, bool) {
			if next == r.Seeds || bad != nil {
				return Scenario{}, false
			}
			next++
			return r.Scenario.with(r.From + next - 1), true
		},
		func(s Scenario) runResult { return play(ctx, s) },
		func(o runResult) {
			if ctx.Err() != nil { // the run was interrupted
				return
			}
			bar.clear()
			if o.verdict() == sim.VerdictOK || o.undecided() {
				equal++
				note := ""
				if n := o.report.CheckTimeouts; n > 0 {
					undecided++
					note = fmt.Sprintf(", checkers that timed out: %d", n)
				}
				fmt.Fprintf(r.details(stdout), "seed=0x%x steps=%d hash=0x%016x twice%s\n",
					o.scenario.Seed, o.report.Counts.Steps, uint64(o.report.Hash), note)
				return
			}
			fmt.Fprintf(stdout, "seed=0x%x verdict=%s\n%s\n",
				o.scenario.Seed, o.verdict(), indent(o.detail()))
			o.scenario.PrintRunCommand(stdout)
			if bad == nil || o.scenario.Seed < bad.scenario.Seed {
				bad = &o
			}
		},
		func() {
			bar.show(fmt.Sprintf("%s %d/%d seeds", progressBar(float64(equal), float64(r.Seeds)), equal, r.Seeds))
		})
	bar.clear()
	if err := context.Cause(ctx); err != nil {
		return 0, fmt.Errorf("after %d deterministic seeds: %w", equal, err)
	}
	verdict := sim.VerdictOK
	if bad != nil {
		verdict = bad.verdict()
	}
	fmt.Fprintf(stdout, "determinism from=0x%x seeds=%d equal=%d undecided=%d module=%s verdict=%s\n",
		r.From, r.Seeds, equal, undecided, module, verdict)
	return verdict.ExitCode(), nil
}
