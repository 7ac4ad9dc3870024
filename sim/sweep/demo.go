package sweep

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"holdfast/sim"
	"holdfast/sim/mutant"
	"holdfast/sim/report"
)

// DemoOptions configures [Demo].
type DemoOptions struct {
	Range                      // the seeds to search; Demo builds the scenario's module
	Mutant       mutant.Mutant // the bug to find, which must not be standalone
	ShrinkBudget time.Duration // CPU time
	Dir          string        // directory for the decision logs and the report
}

// demo holds the state of [Demo].
type demo struct {
	DemoOptions
	play   runner
	stdout io.Writer
	bar    *progress

	failure *runResult // set by search
	shrunk  *runResult // set by shrink
	log     string     // file name of the shrunk log
}

// Demo injects a bug, searches for a failing seed, shrinks and explains the failure, and runs the seed again without the
// bug. It returns an error if no seed fails, or if the seed did not pass without the bug.
func Demo(ctx context.Context, o DemoOptions, stdout, stderr io.Writer) error {
	workers := &workerPool{}
	defer workers.close()
	o.Scenario.Mutant = o.Mutant.ID
	o.Mutant.Focus.Apply(&o.Scenario.Options)
	d := &demo{DemoOptions: o, play: workers.run, stdout: stdout, bar: newProgress(stderr)}
	steps := []struct {
		title string
		run   func(context.Context) error
	}{
		{title: "Build Holdfast with the bug", run: d.build},
		{title: "Search for a seed that fails", run: d.search},
		{title: "Shrink the failure", run: d.shrink},
		{title: "Explain the failure", run: d.explain},
		{title: "Run the same seed without the bug", run: d.control},
	}
	for i, step := range steps {
		fmt.Fprintf(stdout, "\n%d. %s\n", i+1, step.title)
		if err := step.run(ctx); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
	return nil
}

// printf prints indented lines.
func (d *demo) printf(format string, args ...any) {
	fmt.Fprintln(d.stdout, indent(fmt.Sprintf(format, args...)))
}

func (d *demo) build(ctx context.Context) error {
	begun := time.Now()
	if err := Build(ctx, mutant.BuildOptions([]mutant.Mutant{d.Mutant}, d.Scenario.Module), d.bar.w); err != nil {
		return err
	}
	if err := warmCache(ctx, d.play, d.Scenario, d.bar); err != nil {
		return err
	}
	d.printf("Built %s in %v. The flag --mutant %s enables the bug.", d.Scenario.Module, since(begun), d.Mutant.ID)
	return nil
}

func (d *demo) search(ctx context.Context) error {
	s := d.Scenario
	d.printf("To save time, the search is restricted to %d members, the workload %s, and the fault\n"+
		"%s, which is aimed at this kind of bug. A normal sweep mixes all faults.",
		s.Nodes, strings.Join(s.Workloads, ","), strings.Join(s.Faults, ","))
	sw := &sweep{
		Options: Options{Range: d.Range, FailureDir: d.Dir, StopAtFirst: true},
		play:    d.play,
		stdout:  io.Discard,
		bar:     d.bar,
	}
	if _, err := sw.run(ctx); err != nil {
		return err
	}
	d.failure = sw.first
	if d.failure == nil {
		return fmt.Errorf("none of %d seeds from 0x%x found the bug; try other seeds", sw.totals.played(), d.From)
	}
	if !isViolation(d.failure.verdict()) {
		return fmt.Errorf("seed 0x%x did not finish: %s", d.failure.scenario.Seed, d.failure.detail())
	}
	d.printf("Ran %s from 0x%x in %v. Seed 0x%x fails.",
		plural(sw.totals.played(), "seed"), d.From, since(sw.begun), d.failure.scenario.Seed)
	return nil
}

func (d *demo) shrink(ctx context.Context) error {
	begun := time.Now()
	s := d.failure.scenario
	before, err := sim.ReadDecisions(bytes.NewReader(d.failure.log))
	if err != nil {
		return err
	}
	d.printf("Before: %s", sizes(before))
	sh := &shrinking{
		ShrinkOptions: ShrinkOptions{Log: seedFile(d.Dir, s.Seed, logExtension), Scenario: s, Budget: d.ShrinkBudget, Jobs: d.Jobs},
		play:          d.play,
		bar:           d.bar,
	}
	if d.shrunk, err = sh.run(ctx, before, io.Discard); err != nil {
		return err
	}
	after, err := sim.ReadDecisions(bytes.NewReader(d.shrunk.log))
	if err != nil {
		return err
	}
	d.printf("After:  %s\nStopped after %d runs in %v.", sizes(after), sh.tried.Load(), since(begun))
	d.log, err = saveFile(d.Dir, s.Seed, logExtension+ShrunkSuffix, d.shrunk.log)
	return err
}

// explain replays the shrunk log in this process, because workers do not return their recordings.
func (d *demo) explain(ctx context.Context) error {
	s := d.shrunk.scenario
	s.Record = true
	o, err := s.Load()
	if err != nil {
		return err
	}
	rep, err := Simulate(ctx, o, s.Timeout)
	if err != nil {
		return err
	}
	source := &report.Source{Replay: s.ReplayCommand(d.log), Commit: s.Commit, Report: rep, Recording: o.Recording}
	var page bytes.Buffer
	if err := report.Make(source).WritePage(&page); err != nil {
		return err
	}
	name, err := saveFile(d.Dir, s.Seed, ".html", page.Bytes())
	if err != nil {
		return err
	}
	d.printf("%s\n\nOpen %s for the interactive timeline, or replay the run:\n%s",
		strings.TrimSpace(Diagnose(rep, o.Recording)), name, source.Replay)
	return nil
}

func (d *demo) control(ctx context.Context) error {
	s := d.failure.scenario
	s.Mutant = ""
	clean := d.play(ctx, s)
	d.printf("With the bug:    seed=0x%x verdict=%s", s.Seed, d.failure.verdict())
	d.printf("Without the bug: seed=0x%x verdict=%s", s.Seed, clean.verdict())
	if clean.verdict() != sim.VerdictOK {
		s.PrintRunCommand(d.stdout)
		return fmt.Errorf("seed 0x%x did not pass without the bug: %s", s.Seed, clean.detail())
	}
	return nil
}
