package sweep

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"time"

	"holdfast/sim"
	"holdfast/sim/guestbuild"
)

// sweep holds the state of a running sweep.
type sweep struct {
	Options
	module   string              // module hash, followed by the earlier version's hash if any
	coverage guestbuild.Coverage // nil if coverage is disabled
	play     runner
	stdout   io.Writer
	bar      *progress

	begun  time.Time
	next   uint64 // index of the next seed
	totals totals
	first  *runResult // outcome of the lowest failing seed so far
	err    error      // internal error, as opposed to a failing seed
}

// Run runs a range of seeds and prints a summary. It returns the exit status of the lowest failing seed, or 1 if the
// sweep exceeded a threshold for recovery times or missed its coverage requirements.
func Run(ctx context.Context, o Options, stdout, stderr io.Writer) (code int, err error) {
	ws := &workerPool{}
	defer ws.close()
	sw := &sweep{Options: o, play: ws.run, stdout: stdout, bar: newProgress(stderr)}
	if sw.module, err = o.Scenario.hashes(); err != nil {
		return 0, err
	}
	if name := o.Profile; name != "" {
		if sw.coverage, err = guestbuild.ReadCoverage(name); err != nil {
			return 0, Usagef("cover: %w; create the profile and the module with guest --cover", err)
		}
		defer func() { err = errors.Join(err, sw.coverage.WriteFile(name)) }()
	}
	fmt.Fprintf(stdout, "sweep from=0x%x seeds=%d module=%s commit=%s duration=%v\n",
		sw.From, sw.Seeds, sw.module, sw.Scenario.Commit, sw.Scenario.Duration)
	if err := warmCache(ctx, sw.play, sw.Scenario, sw.bar); err != nil {
		return 0, err
	}
	return sw.run(ctx)
}

// Range is a range of consecutive seeds.
type Range struct {
	Scenario    Scenario // template for every seed
	From, Seeds uint64
	Jobs        int  // number of worker processes
	Verbose     bool // print details in addition to failures and the verdict
}

// details returns the writer for output that only Verbose enables.
func (r Range) details(stdout io.Writer) io.Writer {
	if r.Verbose {
		return stdout
	}
	return io.Discard
}

// Options configures a sweep.
type Options struct {
	Range
	TimeLimit   time.Duration // if nonzero, real time after which no new seed is started
	FailureDir  string        // directory for the files of failing seeds
	StopAtFirst bool          // stop starting seeds after the first failure
	EveryProbe  bool          // fail unless every probe is reached and every variant of a fault happens
	Profile     string        // optional coverage profile to update
}

// run runs the seeds and returns the exit status. A failing seed is not an error.
func (sw *sweep) run(ctx context.Context) (int, error) {
	sw.begun = time.Now()
	each(ctx, sw.Jobs, sw.take,
		func(s Scenario) runResult { return sw.playAndDiagnose(ctx, s) },
		func(o runResult) { sw.collect(ctx, &o) },
		func() { sw.bar.show(sw.totals.line(sw.Seeds, time.Since(sw.begun))) })
	sw.bar.clear()
	if sw.err != nil {
		return 0, sw.err
	}
	return sw.conclude(context.Cause(ctx)), nil
}

// playAndDiagnose runs a scenario. Most runs pass, so only a failure is repeated with the recording that a diagnosis needs.
func (sw *sweep) playAndDiagnose(ctx context.Context, s Scenario) runResult {
	o := sw.play(ctx, s)
	if isViolation(o.verdict()) {
		s.Record = true
		if again := sw.play(ctx, s); again.verdict() == o.verdict() {
			o.diagnosis = again.diagnosis
		}
	}
	return o
}

// take returns the next scenario, if there is one.
func (sw *sweep) take() (Scenario, bool) {
	late := sw.TimeLimit > 0 && time.Since(sw.begun) >= sw.TimeLimit
	if sw.next == sw.Seeds || late || sw.err != nil || sw.StopAtFirst && sw.first != nil {
		return Scenario{}, false
	}
	seed := sw.From + sw.next
	sw.next++
	return sw.Scenario.with(seed), true
}

func (sw *sweep) collect(ctx context.Context, o *runResult) {
	if ctx.Err() != nil { // the run was interrupted
		return
	}
	sw.totals.add(o)
	if sw.coverage != nil && o.report != nil {
		maps.Copy(sw.coverage, o.report.Covered)
	}
	switch {
	case o.undecided():
		sw.bar.clear()
		o.print(sw.stdout)
	case o.verdict() != sim.VerdictOK:
		sw.fail(o)
	}
	sw.bar.show(sw.totals.line(sw.Seeds, time.Since(sw.begun)))
}

// fail reports a failing seed and saves its output and decision log.
func (sw *sweep) fail(o *runResult) {
	if sw.first == nil || o.scenario.Seed < sw.first.scenario.Seed {
		sw.first = o
	}
	kept, err := keepFailure(sw.FailureDir, o)
	sw.err = errors.Join(sw.err, err)
	sw.bar.clear()
	o.print(sw.stdout)
	if kept != "" {
		o.scenario.PrintLogCommands(sw.stdout, kept)
	}
}

// keepFailure saves the output and decision log of a failing seed. It returns the path of the log, if any.
func keepFailure(dir string, o *runResult) (string, error) {
	_, err := saveFile(dir, o.scenario.Seed, ".out", append(bytes.TrimSpace(o.output), '\n'))
	if err != nil || len(o.log) == 0 {
		return "", err
	}
	return SaveLog(dir, o.scenario.Seed, o.log)
}

// writeTables prints the totals and the probes.
func (sw *sweep) writeTables(w io.Writer) {
	t := &sw.totals
	t.write(w)
	names := sim.Probes()
	if sw.Scenario.Before != "" {
		names = append(names, sim.MixedProbes()...)
	}
	t.probes.write(w, append(names, sim.LimitProbes()...))
	requests := sim.RequestProbes()
	used := len(requests) - len(t.probes.missing(requests))
	fmt.Fprintf(w, "used %d of %d v3 methods and request fields\n", used, len(requests))
}

// conclude prints the totals and the verdict and returns the exit status.
func (sw *sweep) conclude(interrupted error) int {
	t := &sw.totals
	sw.writeTables(sw.details(sw.stdout))
	t.checked.write(sw.stdout)
	t.times.write(sw.stdout, sw.Verbose)
	sw.coverage.WriteSummary(sw.stdout)
	fmt.Fprintln(sw.stdout, t.summary())
	fmt.Fprintln(sw.stdout, t.variantSummary())
	if n := uint64(t.played()); n < sw.Seeds {
		fmt.Fprintf(sw.stdout, "ran %d of %d seeds\n", n, sw.Seeds)
	}
	if t.passed == t.played() { // the other seeds have printed their commands
		fmt.Fprintln(sw.stdout, "each seed repeats its run exactly; to see the first seed's timeline, run:")
		fmt.Fprintf(sw.stdout, "  %s --verbose\n", sw.Scenario.with(sw.From).runCommand())
	}
	verdict, code := sim.VerdictOK, 0
	lacking := sw.unmetRequirements()
	for _, m := range lacking {
		fmt.Fprintf(sw.stdout, "missing: %s\n", m)
	}
	slow := t.times.exceeded()
	for _, message := range slow {
		fmt.Fprintf(sw.stdout, "slow: %s\n", message)
	}
	switch {
	case sw.first != nil:
		verdict = sw.first.verdict()
		code = verdict.ExitCode()
	case interrupted != nil:
		verdict, code = "interrupted", exitFailed
	case len(slow) > 0:
		verdict, code = verdictSlow, exitFailed
	case len(lacking) > 0:
		verdict, code = "untested", exitFailed
	}
	fmt.Fprintf(sw.stdout, "sweep from=0x%x seeds=%d passed=%d failed=%d undecided=%d module=%s verdict=%s\n",
		sw.From, t.played(), t.passed, t.failing, t.undecided, sw.module, verdict)
	return code
}

// unmetRequirements describes why the sweep cannot pass: unmet requirements, unreached probes or too many undecided seeds.
func (sw *sweep) unmetRequirements() []string {
	t := &sw.totals
	where := fmt.Sprintf("sweep: seeds from 0x%x:", sw.From)
	switch {
	case t.played() == 0:
		return []string{where + " no run completed; increase --time and do not interrupt the sweep"}
	case t.passed+t.failing == 0:
		return []string{
			fmt.Sprintf("%s all %d runs were undecided: %s; use a shorter --duration or fewer --jobs so that the checkers can finish",
				where, t.played(), missing(t.decided())[0]),
		}
	}
	lacking := append(missing(t.decided()), sw.requirements()...)
	if sw.EveryProbe {
		lacking = append(lacking, t.probes.missing(append(sim.Probes(), sim.LimitProbes()...))...)
		lacking = append(lacking, t.probes.missing(sim.RequestProbes())...)
		lacking = append(lacking, t.missingVariants()...)
	}
	return lacking
}

// requirements returns the unmet coverage requirements. They are statistical, so they are skipped if there are too few
// seeds or if the workloads or faults are overridden.
func (sw *sweep) requirements() []string {
	switch {
	case sw.Scenario.Workloads != nil || sw.Scenario.Faults != nil:
		fmt.Fprintln(sw.details(sw.stdout), "requirements: not checked, because --workload or --faults overrides the seeds' choices")
	case sw.Scenario.Recovery || sw.Scenario.Harmless:
		fmt.Fprintln(sw.details(sw.stdout), "requirements: not checked, because --recovery or --harmless limits the faults")
	case sw.totals.played() < requiredFrom:
		fmt.Fprintf(sw.details(sw.stdout), "requirements: not checked for fewer than %d seeds\n", requiredFrom)
	default:
		lacking := missing(sw.totals.facts()...)
		if sw.Scenario.Before != "" {
			lacking = append(lacking, sw.totals.probes.missing(sim.MixedProbes())...)
		}
		return lacking
	}
	return nil
}
