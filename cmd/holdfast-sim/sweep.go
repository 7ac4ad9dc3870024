package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim"

	"github.com/urfave/cli/v3"
)

func sweepFlags() []cli.Flag {
	return []cli.Flag{
		presetFlag(),
		&cli.DurationFlag{Name: "time", Usage: "real time after which no new seeds are started (default: no limit)"},
		&cli.StringFlag{Name: "keep", Value: "bin/sim-failures", Usage: "`DIRECTORY` for the decision logs and final output of failing seeds"},
		&cli.BoolFlag{Name: "stop-at-first", Usage: "stop starting new seeds after the first failure"},
		&cli.StringFlag{Name: "resume", Usage: "record passing seeds in `FILE`, and skip seeds that are already recorded"},
		&cli.BoolFlag{Name: "corpus", Usage: "start with the corpus, a set of seeds known to reach rare states"},
		&cli.StringFlag{Name: "cover", Usage: "add the statements that run to the coverage profile in `FILE`, which guest --cover wrote"},
		&cli.BoolFlag{Name: "every-probe", Usage: "fail unless every probe (a rare state) is reached by at least one seed"},
	}
}

// sweep is a range of seeds that are played.
type sweep struct {
	scenario    scenario // of every seed, without the seed itself
	module      string   // its hash, with that of the earlier version if there is one
	corpus      []kept   // played before the range
	from, seeds uint64
	jobs        int
	limit       time.Duration // 0: none
	keep        string
	stopAtFirst bool
	everyProbe  bool
	ledger      *ledger      // nil: none is kept
	coverage    sim.Coverage // nil: not measured
	play        player
	stdout      io.Writer
	bar         *progress

	begun  time.Time
	next   uint64 // index of the next seed; the corpus comes first
	totals totals
	first  *outcome // the first failing one that ended, and finally the one with the lowest seed
	err    error    // error of the sweep itself
}

func sweepSeeds(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (code int, err error) {
	if err := applyPreset(c); err != nil {
		return 0, err
	}
	r, err := readRange(c)
	if err != nil {
		return 0, err
	}
	if c.Duration("time") < 0 {
		return 0, usagef("time: invalid value %v; use a duration greater than zero, or omit the flag", c.Duration("time"))
	}
	ws := &workers{}
	defer ws.close()
	sw := &sweep{
		scenario: r.scenario, module: r.module, from: r.from, seeds: r.seeds, jobs: r.jobs,
		limit: c.Duration("time"), keep: c.String("keep"), stopAtFirst: c.Bool("stop-at-first"), everyProbe: c.Bool("every-probe"),
		play: ws.play, stdout: stdout, bar: newProgress(stderr),
	}
	if c.Bool("corpus") {
		if s := r.scenario; s.workloads != nil || s.faults != nil || s.ops != 0 || s.pace != 0 || s.nodes != 0 || s.schedule != "" || s.before != "" || s.formation != "" && s.formation != none {
			return 0, usagef("corpus: corpus seeds reach their probes only with the options that they choose; omit either --corpus or --workload, --faults, --ops, --pace, --nodes, --schedule, --formation, and --before")
		}
		if sw.corpus, err = readCorpus(corpusText); err != nil {
			return 0, err
		}
	}
	if name := c.String("resume"); name != "" {
		if sw.ledger, err = openLedger(name, sw.head(), sw.scenario.duration); err != nil {
			return 0, err
		}
		defer func() { err = errors.Join(err, sw.ledger.close()) }()
	}
	if name := c.String("cover"); name != "" {
		if sw.coverage, err = sim.ReadCoverage(name); err != nil {
			return 0, usagef("cover: %w; create the profile and the module with guest --cover", err)
		}
		defer func() { err = errors.Join(err, sw.coverage.WriteFile(name)) }()
	}
	fmt.Fprintf(stdout, "sweep from=0x%x seeds=%d corpus=%d module=%s commit=%s duration=%v\n",
		sw.from, sw.seeds, len(sw.corpus), sw.module, program.Revision(), sw.scenario.duration)
	if err := warm(ctx, sw.play, sw.scenario); err != nil {
		return 0, err
	}
	return sw.run(ctx)
}

// seedRange has the values of the manyFlags.
type seedRange struct {
	scenario    scenario
	module      string // its hash, with that of the earlier version if there is one
	from, seeds uint64
	jobs        int
}

func readRange(c *cli.Command) (r seedRange, err error) {
	if _, err = program.Arguments(c, 0, 0); err != nil {
		return r, err
	}
	if r.scenario, err = readScenario(c); err != nil {
		return r, err
	}
	if r.from, err = readSeed(c, "from"); err != nil {
		return r, err
	}
	if r.jobs, err = readJobs(c); err != nil {
		return r, err
	}
	if n := c.Int("seeds"); n < 1 || n > maxSeeds {
		return r, usagef("seeds: invalid value %d; must be between 1 and %d", n, maxSeeds)
	}
	r.seeds = uint64(c.Int("seeds"))
	if r.from+(r.seeds-1) < r.from {
		return r, usagef("from: starting at 0x%x, %d seeds overflow 64 bits; use a lower first seed", r.from, r.seeds)
	}
	r.module, err = r.scenario.hashes()
	return r, err
}

// run plays the seeds and returns the exit status, or an error of the sweep itself.
func (sw *sweep) run(ctx context.Context) (int, error) {
	sw.begun = time.Now()
	each(ctx, sw.jobs, sw.take,
		func(s scenario) outcome {
			if o, done := sw.ledger.outcome(s); done {
				return o
			}
			return sw.play(ctx, s)
		},
		func(o outcome) { sw.collect(ctx, &o) },
		func() { sw.bar.show(sw.totals.line(sw.all(), time.Since(sw.begun), sw.first)) })
	sw.bar.clear()
	if sw.err != nil {
		return 0, sw.err
	}
	return sw.conclude(context.Cause(ctx)), nil
}

// take returns the next scenario, if there is one.
func (sw *sweep) take() (scenario, bool) {
	late := sw.limit > 0 && time.Since(sw.begun) >= sw.limit
	if sw.next == sw.all() || late || sw.err != nil || sw.stopAtFirst && sw.first != nil {
		return scenario{}, false
	}
	n, before := sw.next, uint64(len(sw.corpus))
	sw.next++
	if n < before {
		return sw.corpus[n].scenario(sw.scenario), true
	}
	return sw.scenario.with(sw.from + n - before), true
}

// all returns the number of seeds to play.
func (sw *sweep) all() uint64 { return uint64(len(sw.corpus)) + sw.seeds }

func (sw *sweep) collect(ctx context.Context, o *outcome) {
	if ctx.Err() != nil { // it was stopped half-way
		return
	}
	sw.totals.add(o)
	if sw.coverage != nil && o.report != nil {
		maps.Copy(sw.coverage, o.report.Covered)
	}
	sw.printLost(o)
	if sw.err == nil { // no line may follow an incomplete one
		sw.err = sw.ledger.add(o)
	}
	switch {
	case o.undecided():
		sw.bar.clear()
		sw.printResult(o)
	case o.verdict() != sim.VerdictOK:
		sw.fail(o)
	}
	sw.bar.show(sw.totals.line(sw.all(), time.Since(sw.begun), sw.first))
}

// fail prints a failing seed and keeps its files.
func (sw *sweep) fail(o *outcome) {
	if sw.first == nil || o.scenario.seed < sw.first.scenario.seed {
		sw.first = o
	}
	kept, err := keepFailure(sw.keep, o)
	sw.err = errors.Join(sw.err, err)
	sw.bar.clear()
	sw.printResult(o)
	if kept != "" {
		fmt.Fprintf(sw.stdout, "  %s\n", replayCommand(kept, o.scenario))
	}
}

// tell prints the result of a seed and the command that repeats it.
func (sw *sweep) printResult(o *outcome) {
	fmt.Fprintf(sw.stdout, "seed=0x%x verdict=%s fired=%s\n%s\n", o.scenario.seed, o.verdict(), o.fired(), indent(o.detail()))
	fmt.Fprintf(sw.stdout, "  holdfast-sim run %s\n", strings.Join(o.scenario.args(), " "))
}

func replayCommand(log string, s scenario) string {
	args := []string{"holdfast-sim", "replay"}
	if s.module != defaultModule {
		args = append(args, "--module", s.module)
	}
	return strings.Join(append(s.withBefore(args...), log), " ")
}

func indent(text string) string {
	return "  " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n  ")
}

// keepFailure keeps the last output of a failing seed and its decision log. It returns the name of
// the log, if there is one.
func keepFailure(dir string, o *outcome) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("save seed 0x%x: %w", o.scenario.seed, err)
	}
	base := filepath.Join(dir, fmt.Sprintf("0x%x-%dn", o.scenario.seed, o.scenario.nodes))
	err := os.WriteFile(base+".out", append(bytes.TrimSpace(o.output), '\n'), 0o644)
	name := ""
	if len(o.log) > 0 {
		name = base + ".log"
		err = errors.Join(err, os.WriteFile(name, o.log, 0o644))
	}
	if err != nil {
		return "", fmt.Errorf("save seed 0x%x: %w", o.scenario.seed, err)
	}
	return name, nil
}

// conclude prints the totals and the verdict and returns the exit status.
func (sw *sweep) conclude(interrupted error) int {
	t := &sw.totals
	t.write(sw.stdout)
	sw.coverage.WriteSummary(sw.stdout)
	names := sim.Probes()
	if sw.scenario.before != "" {
		names = append(names, sim.MixedProbes()...)
	}
	t.probes.write(sw.stdout, append(names, sim.LimitProbes()...))
	if n := uint64(t.played()); n < sw.all() {
		fmt.Fprintf(sw.stdout, "ran %d of %d seeds\n", n, sw.all())
	}
	verdict, code := sim.VerdictOK, 0
	lacking := sw.lacking()
	for _, m := range lacking {
		fmt.Fprintf(sw.stdout, "missing: %s\n", m)
	}
	switch {
	case sw.first != nil:
		verdict = sw.first.verdict()
		code = verdict.ExitCode()
	case interrupted != nil:
		verdict, code = "interrupted", program.ExitFailed
	case len(lacking) > 0:
		verdict, code = "untested", program.ExitFailed
	}
	fmt.Fprintf(sw.stdout, "sweep from=0x%x seeds=%d green=%d red=%d undecided=%d module=%s verdict=%s\n",
		sw.from, t.played(), t.green, t.red, t.undecided, sw.module, verdict)
	return code
}

// lacking returns what the sweep lacks for a verdict: requested probes, and decided seeds.
func (sw *sweep) lacking() []string {
	t := &sw.totals
	where := fmt.Sprintf("sweep: seeds from 0x%x:", sw.from)
	switch {
	case t.played() == 0:
		return []string{where + " no run completed; increase --time and do not interrupt the sweep"}
	case t.green+t.red == 0:
		return []string{fmt.Sprintf("%s all %d runs were undecided: %s; use a shorter --duration or fewer --jobs so that the checkers can finish",
			where, t.played(), missing(t.decided())[0])}
	}
	lacking := append(missing(t.decided()), sw.requirements()...)
	if sw.everyProbe {
		lacking = append(lacking, t.probes.missing(append(sim.Probes(), sim.LimitProbes()...))...)
	}
	return lacking
}

// requirements returns the requirements that were not met. They are about what seeds draw. So there
// are none if workloads or faults are given, or if there are few seeds.
func (sw *sweep) requirements() []string {
	switch {
	case sw.scenario.workloads != nil || sw.scenario.faults != nil:
		fmt.Fprintln(sw.stdout, "requirements: not checked, because --workload or --faults overrides the seeds' choices")
	case sw.totals.played() < requiredFrom:
		fmt.Fprintf(sw.stdout, "requirements: not checked for fewer than %d seeds\n", requiredFrom)
	default:
		lacking := missing(sw.totals.facts()...)
		if sw.scenario.before != "" {
			lacking = append(lacking, sw.totals.probes.missing(sim.MixedProbes())...)
		}
		return lacking
	}
	return nil
}
