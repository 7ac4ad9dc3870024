package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast/sim/engine"
	"holdfast/sim/mutant/site"
	"holdfast/sim/plan"
)

// ErrWallTime is the cause with which callers cancel Run's context when the real-time limit expires. Run then reports
// VerdictTimeout.
var ErrWallTime = errors.New("real-time limit exceeded")

// ErrUntested is wrapped by Run's error if the run found no problems but no member applied any entry.
var ErrUntested = errors.New("nothing tested")

// Timing of a run, in virtual nanoseconds.
const (
	// memberStagger is the interval between the initial starts of consecutive members.
	memberStagger = 30_000_000
	// clientStart gives the members time to elect their first leader.
	clientStart = 1_000_000_000
)

// finishNanos returns the time after Plan.EndNanos at which a run is abandoned. It allows each phase that follows the
// faults to reach the recovery limit. The read-back and the rotation can reach it once for each machine.
func finishNanos(p *plan.Plan) int64 { return int64(4+2*p.Machines()) * int64(p.RecoveryLimit()) }

// Run simulates a cluster and its clients, first with faults and then without. It returns an error only for problems
// with the options, the module or the host. Failures of the cluster are described in the report.
func Run(ctx context.Context, o Options) (_ *Report, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	d := o.Decide()
	if d.Plan.Mutant != "" && !bytes.Contains(o.Module, []byte(site.Name(d.Plan.Mutant))) {
		return nil, fmt.Errorf("%w: it does not contain mutant %q; use the module that holdfast-sim mutants built",
			ErrModule, d.Plan.Mutant)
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
		o.Recording = &Recording{} // logState needs the recorded log status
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
	limit := d.Plan.EndNanos + finishNanos(&d.Plan)
	if len(d.Plan.Workloads) == 0 {
		limit = d.Plan.EndNanos // no clients to wait for
	}
	interrupted := func() bool {
		w.stopped = o.UntilStep > 0 && t.Steps() >= o.UntilStep
		return w.stopped || t.Diverged() != nil || len(w.crashes)+len(w.violations) > 0
	}
	err = w.Run(limit, func() bool { return interrupted() || s.finish() })
	if w.stopped {
		w.logState()
	}
	finished := s.client.proc == nil && (s.client.Incarnation > 0 || len(d.Plan.Workloads) == 0)
	if w.rollout != nil && finished && s.client.Incarnation > 0 && err == nil && !interrupted() {
		w.rollout.checker.checkConverged()
	}
	if !s.idle(len(s.operators)) && s.rotation == nil {
		w.memberRequests = nil // incomplete, because an operator is still running
	}
	w.Close()
	if err == nil && w.location != nil && w.location.checker.done && !interrupted() {
		err = w.location.runTotalLoss(ctx, o, t, interrupted)
	}
	err = errors.Join(err, t.Close())
	stats := w.Stats()
	w.counts.Turns = stats.Turns
	w.counts.Blocked = stats.Blocked
	w.probeCounts.add(probeHalfOpen, stats.HalfOpen)
	rep.Hash = t.Hash()
	rep.Diverged = t.Diverged()
	rep.Counts = w.counts
	rep.VirtualNanos = w.Now()
	rep.Counts.Steps = t.Steps()
	rep.Covered = w.covered
	rep.Mutants = w.mutants
	if errors.Is(err, ErrWallTime) {
		rep.Verdict = VerdictTimeout
		rep.Detail = fmt.Sprintf("virtual time had reached %v", time.Duration(w.Now()))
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
	if d := o.Decisions; d != nil && d.Unmodified && o.UntilStep == 0 && d.Module == rep.Module &&
		d.Before == rep.Before && d.Hash != rep.Hash {
		rep.checkReplay(d, o.Commit)
	}
	if o.Log != nil {
		d.Faults = s.nemesis.episodes.played(d.Faults)
		d.Module = rep.Module
		d.Before = rep.Before
		d.Hash = rep.Hash
		d.Verdict = rep.Verdict
		d.Commit = o.Commit
		return rep, d.Write(o.Log)
	}
	return rep, nil
}

// checkReplay handles a replay whose hash differs from that of the unedited log. This counts as nondeterminism only if
// the same simulator build wrote the log.
func (rep *Report) checkReplay(d *Decisions, commit string) {
	if d.fromOtherSources(commit) {
		note := fmt.Sprintf("the recorded run had hash 0x%016x; it was recorded at commit %s, and the simulator at commit %s may behave differently",
			d.Hash, d.Commit, commit)
		rep.Detail = strings.TrimPrefix(rep.Detail+"\n"+note, "\n")
		return
	}
	rep.Verdict = VerdictNondeterminism
	rep.Fired = "replay"
	rep.Detail = fmt.Sprintf("the recorded run had hash 0x%016x, and the log has not been edited", d.Hash)
}
