package sim

import (
	"fmt"

	"holdfast/jepsen"
	"holdfast/sim/build"
	"holdfast/sim/engine"
)

// Verdict is the result of a run.
type Verdict string

// The verdicts. Only VerdictOK is a success.
const (
	VerdictOK             Verdict = "ok"
	VerdictSafety         Verdict = "safety"         // a checker found a contradiction in the history
	VerdictLiveness       Verdict = "liveness"       // no progress in time after all faults had ended
	VerdictCrash          Verdict = "crash"          // a process ended without a reason
	VerdictNondeterminism Verdict = "nondeterminism" // the same seed gave another run
	VerdictTimeout        Verdict = "timeout"        // not finished within the real time: nothing is known
)

// ExitCode returns the exit status for the verdict. 1 is for failures of the simulator itself, 2
// for wrong usage.
func (v Verdict) ExitCode() int {
	switch v {
	case VerdictOK:
		return 0
	case VerdictSafety:
		return 10
	case VerdictLiveness:
		return 11
	case VerdictCrash:
		return 12
	case VerdictNondeterminism:
		return 13
	case VerdictTimeout:
		return 14
	}
	return 1
}

// FiredLimit is Report.Fired if a checker's search did not end in time and nothing else is wrong.
const FiredLimit = "limit"

// Report is the result of a run.
type Report struct {
	Seed    uint64
	Module  string // ModuleHash of the guest
	Before  string // of the earlier version's guest; empty: the run had none
	Hash    uint64 // over every step
	Verdict Verdict
	Detail  string // the reason for the verdict, for people; may have several lines
	Plan    Plan
	Counts  Counts
	// Fired is what decided the verdict: the name of a checker, or "host", "crash", "progress",
	// "replay".
	Fired string
	// Checks has the results of all checkers. CheckTimeouts counts those that did not end in time.
	Checks        []jepsen.Result
	CheckTimeouts int
	Stats         Stats
	Probes        map[string]int // how often each of Probes and MixedProbes was reached
	Covered       build.Coverage // the blocks that ran, if the guest is instrumented
	VirtualNanos  int64          // virtual time at the end
	// Operations of the clients, by outcome.
	OK, Failed, Unknown int
	// Operations has the number of operations that each client began, by process number. It
	// includes those that the plan leaves out. The client that reads everything back comes last.
	Operations []int
	// Trace is set if it was requested. Diverged is set if the run was compared with another one
	// and differed.
	Trace    *engine.Trace
	Diverged *engine.Divergence
}

// Line returns the last line of the output, by which runs are compared.
func (r *Report) Line() string {
	modules := r.Module
	if r.Before != "" {
		modules += " before=" + r.Before
	}
	return fmt.Sprintf("seed=0x%x module=%s hash=0x%016x verdict=%s", r.Seed, modules, r.Hash, r.Verdict)
}
