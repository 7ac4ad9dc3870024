package sim

import (
	"fmt"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/sim/engine"
	"holdfast/sim/guestbuild"
	"holdfast/sim/plan"
)

// Verdict is the result of a run.
type Verdict string

// Possible verdicts. Only VerdictOK indicates success.
const (
	VerdictOK             Verdict = "ok"
	VerdictSafety         Verdict = "safety"         // a checker found a contradiction in the history
	VerdictLiveness       Verdict = "liveness"       // the cluster did not recover within Plan.RecoveryLimit, or overreacted
	VerdictCrash          Verdict = "crash"          // a process exited unexpectedly
	VerdictNondeterminism Verdict = "nondeterminism" // the same seed produced a different run
	VerdictTimeout        Verdict = "timeout"        // the real-time limit expired, so the result is unknown
)

// ExitCode returns the exit status for the verdict. Status 1 is reserved for simulator failures and 2 for usage errors.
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

// FiredLimit is the value of Report.Fired if a checker timed out and no other problem was found.
const FiredLimit = "limit"

// Report is the result of a run.
type Report struct {
	Seed    uint64
	Module  string // ModuleHash of the guest
	Before  string // ModuleHash of the earlier version's guest, if any
	Hash    uint64 // hash of all steps
	Verdict Verdict
	Detail  string // human-readable reason for the verdict; can span several lines
	Plan    plan.Plan
	Counts  Counts
	// Fired identifies the source of the verdict: a checker's name, "host", "crash", "progress",
	// "replay" or FiredLimit. It is empty if no check failed.
	Fired string
	// Findings holds the violations that the simulator itself has found. Those of a checker are in Checks.
	Findings []anomaly.Finding
	// Checks holds the results of all checkers. CheckTimeouts is the number of checkers that timed out.
	Checks        []jepsen.Result
	CheckTimeouts int
	Stats         Stats
	Measurements  Measurements
	Probes        map[string]int      // how often each of Probes and MixedProbes was reached
	Covered       guestbuild.Coverage // executed blocks, if the guest is instrumented
	VirtualNanos  int64               // virtual time at the end
	// Mutants has the site.Name of each mutant whose code was executed, whether or not it was selected.
	Mutants map[string]bool
	// Counts of client operations by outcome.
	OK, Failed, Unknown int
	// Operations holds the number of operations started by each client, including skipped ones, indexed by process
	// number. The last element is for the client that performs the final read-back.
	Operations []int
	// Trace is set if Options.Record was set. Diverged is set if the run differed from Options.Against.
	Trace    *engine.Trace
	Diverged *engine.Divergence
}

// Line returns the one-line summary used to compare runs.
func (r *Report) Line() string {
	modules := r.Module
	if r.Before != "" {
		modules += " before=" + r.Before
	}
	return fmt.Sprintf("seed=0x%x module=%s hash=0x%016x verdict=%s", r.Seed, modules, r.Hash, r.Verdict)
}
