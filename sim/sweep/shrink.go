package sweep

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/sim"
	"holdfast/sim/shrink"
)

// ShrunkSuffix is appended to a log's file name to name the shrunk log.
const ShrunkSuffix = ".shrunk"

// ShrinkOptions configures the reduction of a decision log.
type ShrinkOptions struct {
	Log           string        // file name of the decision log
	Scenario      Scenario      // supplies the modules and the timeout for each run
	PassingModule string        // optional module with which the shrunk log must pass
	Budget        time.Duration // CPU time limit
	Jobs          int           // number of worker processes
}

// shrinking is the state of shrinking one log.
type shrinking struct {
	ShrinkOptions
	play  runner
	clean runner // runs the passing module; uses separate workers because each worker caches its module
	bar   *progress

	first runResult // result of the original log
	tried atomic.Int64
	cpu   atomic.Int64 // CPU time used, in nanoseconds
}

// Shrink reduces the decision log of a failed run to a minimal reproduction, and writes it to the file out.
func Shrink(ctx context.Context, o ShrinkOptions, out string, stdout, stderr io.Writer) error {
	d, err := ReadLog(o.Log)
	if err != nil {
		return err
	}
	o.Scenario.Seed = d.Seed
	o.Scenario.Nodes = d.Plan.Nodes
	for _, module := range []string{o.Scenario.Module, cmp.Or(o.PassingModule, o.Scenario.Module)} {
		if _, err := readModule(module); err != nil {
			return err
		}
	}
	failing := &workerPool{}
	passing := &workerPool{}
	defer failing.close()
	defer passing.close()
	sh := &shrinking{ShrinkOptions: o, play: failing.run, clean: passing.run, bar: newProgress(stderr)}
	if err := sh.compile(ctx); err != nil {
		return err
	}
	small, err := sh.run(ctx, d, stdout)
	if err != nil {
		return err
	}
	if err := os.WriteFile(out, small.log, 0o644); err != nil {
		return fmt.Errorf("write shrunk log: %w", err)
	}
	printCommand(stdout, "reproduce", o.Scenario.logCommand("replay", out))
	printCommand(stdout, "report", o.Scenario.logCommand("report", out))
	_, err = fmt.Fprintf(stdout, "seed=%v module=%s hash=%v verdict=%s fired=%s\n",
		small.report.Seed, small.report.Module, small.report.Hash, small.verdict(), small.fired())
	return err
}

// compile fills the compilation cache for the failing and the passing module.
func (sh *shrinking) compile(ctx context.Context) error {
	s := sh.Scenario
	if err := warmCache(ctx, sh.play, s, sh.bar); err != nil || sh.PassingModule == "" {
		return err
	}
	s.Module = sh.PassingModule
	return warmCache(ctx, sh.clean, s, sh.bar)
}

// run shrinks the log and returns the outcome of a final replay, including the log that it wrote.
func (sh *shrinking) run(ctx context.Context, d *sim.Decisions, stdout io.Writer) (*runResult, error) {
	var err error
	if sh.first, err = sh.try(ctx, sh.Scenario.Module, d); err != nil {
		return nil, err
	}
	fmt.Fprintf(stdout, "shrink %s: %s: verdict=%s fired=%s\n", sh.Log, sizes(d), sh.first.verdict(), sh.first.fired())
	if !isViolation(sh.first.verdict()) {
		return nil, fmt.Errorf(
			"log: %s has no failure to shrink, because its verdict is %s; specify the log of a failed run",
			sh.Log, sh.first.verdict())
	}
	res, err := shrink.Shrinker{
		Test:            sh.fails,
		Operations:      sh.first.report.Operations,
		Jobs:            sh.Jobs,
		BudgetExhausted: func() bool { return sh.spent() >= sh.Budget },
		OnProgress:      sh.printResult,
	}.Run(ctx, d)
	sh.bar.clear()
	if err != nil {
		return nil, err
	}
	small, err := sh.try(ctx, sh.Scenario.Module, res.Decisions)
	switch {
	case err != nil:
		return nil, err
	case !sh.sameFailure(&small) || len(small.log) == 0:
		return nil, fmt.Errorf("log: %s: the shrunk log failed in %s, but its replay has verdict %s; check determinism with holdfast-sim smoke",
			sh.Log, sh.first.fired(), small.verdict())
	}
	end := "the log cannot be reduced further"
	switch {
	case !res.Minimal && res.Needed:
		end = "budget exhausted; every fault is required, but further reduction may be possible"
	case !res.Minimal:
		end = "budget exhausted; further reduction may be possible"
	}
	fmt.Fprintf(stdout, "%s\n%d runs, %.1f CPU s; %s\n", sizes(res.Decisions), sh.tried.Load(), sh.spent().Seconds(), end)
	return &small, nil
}

// fails is the shrinker's test function. It reports whether d still reproduces the failure.
func (sh *shrinking) fails(ctx context.Context, d *sim.Decisions) (shrink.TestResult, error) {
	o, err := sh.try(ctx, sh.Scenario.Module, d)
	if err != nil || !sh.sameFailure(&o) {
		return shrink.TestResult{}, err
	}
	result := shrink.TestResult{Fails: true, Operations: o.report.Operations}
	if sh.PassingModule != "" || d.Plan.Mutant != "" {
		o, err = sh.control(ctx, d)
		result.Fails = err == nil && o.verdict() == sim.VerdictOK
	}
	return result, err
}

// control replays a log without the bug: with its mutant disabled, and with the passing module if there is one.
func (sh *shrinking) control(ctx context.Context, d *sim.Decisions) (runResult, error) {
	clean := *d
	clean.Plan.Mutant = ""
	return sh.try(ctx, cmp.Or(sh.PassingModule, sh.Scenario.Module), &clean)
}

// try replays a log with a module. It returns an error if the simulator could not finish the run.
func (sh *shrinking) try(ctx context.Context, module string, d *sim.Decisions) (runResult, error) {
	s := sh.Scenario
	play := sh.play
	candidate := *d
	// The recorded result does not apply to another run or module.
	candidate.Verdict = ""
	candidate.Unmodified = false
	if module != s.Module {
		play = sh.clean
	}
	var text bytes.Buffer
	if err := candidate.Write(&text); err != nil {
		return runResult{}, fmt.Errorf("write candidate log: %w", err)
	}
	s.Module = module
	s.Decisions = text.Bytes()
	o := play(ctx, s)
	sh.tried.Add(1)
	sh.cpu.Add(int64(o.cpu))
	return o, cmp.Or(o.err, context.Cause(ctx))
}

func (sh *shrinking) spent() time.Duration { return time.Duration(sh.cpu.Load()) }

// sameFailure reports whether a run failed with the same verdict and checker as the original log.
func (sh *shrinking) sameFailure(o *runResult) bool {
	return isViolation(o.verdict()) && o.verdict() == sh.first.verdict() && o.fired() == sh.first.fired()
}

func (sh *shrinking) printResult(p shrink.Progress) {
	sh.bar.show(fmt.Sprintf("%s %d runs, reducing %s: %s",
		progressBar(sh.spent().Seconds(), sh.Budget.Seconds()), sh.tried.Load(), p.What, sizes(p.Smallest)))
}

// sizes summarizes the size of a decision log.
func sizes(d *sim.Decisions) string {
	work := make([]string, 0, len(d.Plan.Workloads))
	for _, w := range d.Plan.Workloads {
		work = append(work, fmt.Sprintf("%s×%d", w.Name, w.Clients))
	}
	return fmt.Sprintf("%s, %s (%s), %s per second, %s, %v",
		plural(len(d.Faults), "fault"), plural(countClients(d), "client"), strings.Join(work, ","),
		plural(int(d.Plan.OpsPerSecond), "operation"), plural(d.Plan.Nodes, "member"),
		time.Duration(d.Plan.EndNanos).Round(time.Millisecond))
}

func countClients(d *sim.Decisions) int {
	n := 0
	for _, w := range d.Plan.Workloads {
		n += w.Clients
	}
	return n
}
