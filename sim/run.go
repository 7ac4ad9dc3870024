package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast/sim/engine"
	"holdfast/sim/patch"
)

// ErrWallTime is the cause with which to cancel the context of a run when its real time is up. Run
// then returns VerdictTimeout.
var ErrWallTime = errors.New("real-time limit exceeded")

// ErrUntested is wrapped by the error of a run without findings in which no member applied
// anything. Its seed has tested nothing.
var ErrUntested = errors.New("nothing tested")

// Times of a run, in virtual nanoseconds.
const (
	// memberStagger is the time between the starts of two members.
	memberStagger = 30_000_000
	// clientStart gives the members time to elect their first leader.
	clientStart = 1_000_000_000
	// readBackAfter is the time from the end of all faults until everything is read back. By then
	// the cluster must have recovered.
	readBackAfter = 10_000_000_000
	// finishWithin is the time that clients have after the end to finish, and to read every key
	// back through every member.
	finishWithin = 40_000_000_000
)

// Run runs one cluster: its members and a process of clients. Phase one has the faults of the
// schedule, phase two has none. An error is about the options, the module or the host. What the
// cluster did wrong is in the report.
func Run(ctx context.Context, o Options) (_ *Report, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	d := decide(&o)
	if d.Plan.Mutant != "" && !bytes.Contains(o.Module, []byte(patch.VariantVariable)) {
		return nil, fmt.Errorf("%w: it contains no mutants; build it with: holdfast-sim guest --mutants", ErrModule)
	}
	rep := &Report{Seed: d.Seed, Module: engine.ModuleHash(o.Module), Plan: d.Plan}
	if d.Mixed() {
		rep.Before = engine.ModuleHash(o.Before)
	}
	o.Seed = d.Seed
	if o.Record {
		rep.Trace = &engine.Trace{}
	}
	if o.UntilStep > 0 && o.Recording == nil {
		o.Recording = &Recording{} // logState prints at the end what members reported about their logs
	}
	if o.Runtime == nil {
		if o.Runtime, err = engine.NewRuntime(ctx, o.CacheDir, o.Modules()...); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, o.Runtime.Close(ctx)) }()
	}
	t := engine.NewTracer(o.HashLog, rep.Trace, o.Against)
	w := newWorld(ctx, &o, d.Plan, t)
	w.toys = len(o.memberArgs) > 0
	w.timeline.head()
	s := newScenario(w, d.Faults, o.memberArgs)
	limit := d.Plan.EndNanos + finishWithin
	if d.Plan.Forms() {
		limit += 3 * formWithin // reading back starts later, and waits for each node that does not serve
	}
	if len(d.Plan.Workloads) == 0 {
		limit = d.Plan.EndNanos // no clients to wait for
	}
	err = w.Run(limit, func() bool {
		w.stopped = o.UntilStep > 0 && t.Steps() >= o.UntilStep
		return w.stopped || t.Diverged() != nil || len(w.crashes) > 0 || s.client.proc == nil && s.client.Incarnation > 0
	})
	if w.stopped {
		w.logState()
	}
	finished := s.client.proc == nil && (s.client.Incarnation > 0 || len(d.Plan.Workloads) == 0)
	if !s.idle(len(s.operators)) {
		w.memberRequests = nil // some are not reported yet
	}
	w.Close()
	err = errors.Join(err, t.Close())
	stats := w.Stats()
	w.counts.Turns, w.counts.HeldUp = stats.Turns, stats.HeldUp
	w.probeCounts.add(probeHalfOpen, stats.HalfOpen)
	rep.Hash, rep.Diverged, rep.Counts, rep.VirtualNanos = t.Hash(), t.Diverged(), w.counts, w.Now()
	rep.Counts.Steps, rep.Covered = t.Steps(), w.covered
	if errors.Is(err, ErrWallTime) {
		rep.Verdict, rep.Detail = VerdictTimeout, fmt.Sprintf("virtual time had reached %v", time.Duration(w.Now()))
		return rep, nil
	}
	if err = errors.Join(err, w.timeline.err); err != nil {
		return nil, err
	}
	if o.History != nil {
		if _, err := o.History.Write(w.history); err != nil {
			return nil, fmt.Errorf("write history: %w", err)
		}
	}
	if err := w.evaluate(rep, finished); err != nil {
		return nil, err
	}
	if d := o.Decisions; d != nil && d.Untouched && o.UntilStep == 0 && d.Module == rep.Module && d.Before == rep.Before && d.Hash != rep.Hash {
		rep.checkReplay(d, o.Commit)
	}
	if o.Log != nil {
		d.Faults, d.Module, d.Before, d.Hash, d.Verdict = s.nemesis.struck, rep.Module, rep.Before, rep.Hash, rep.Verdict
		d.Commit = o.Commit
		return rep, d.Write(o.Log)
	}
	return rep, nil
}

// checkReplay handles a replay of an unedited log that was another run than the one in the log.
// That is an error only if the same simulator made the log.
func (rep *Report) checkReplay(d *Decisions, commit string) {
	if d.fromOtherSources(commit) {
		note := fmt.Sprintf("the recorded run had hash 0x%016x; it was recorded at commit %s, and the simulator at commit %s may behave differently", d.Hash, d.Commit, commit)
		rep.Detail = strings.TrimPrefix(rep.Detail+"\n"+note, "\n")
		return
	}
	rep.Verdict, rep.Fired = VerdictNondeterminism, "replay"
	rep.Detail = fmt.Sprintf("the recorded run had hash 0x%016x, and the log has not been edited", d.Hash)
}

// decide returns the plan and the faults of a run: drawn from the options, or read from a log.
func decide(o *Options) Decisions {
	if o.Decisions != nil {
		return *o.Decisions
	}
	d := Decisions{Seed: o.Seed, Plan: Derive(*o)}
	d.Faults = Schedule(*o, &d.Plan)
	return d
}
