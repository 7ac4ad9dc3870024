package sweep

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/guestbuild"
)

// verdictFailed is the verdict of a run that the simulator itself could not finish, or that tested
// nothing.
const verdictFailed sim.Verdict = "failed"

// Result is the JSON summary of a run. Workers return it, and --report writes it.
type Result struct {
	Seed    Hex         `json:"seed"`
	Nodes   int         `json:"nodes"`
	Module  string      `json:"module"`
	Before  string      `json:"before,omitempty"` // module of the earlier version
	Hash    Hex         `json:"hash"`
	Verdict sim.Verdict `json:"verdict"`
	Fired   string      `json:"fired,omitempty"`
	Detail  string      `json:"detail,omitempty"`
	// Number of client operations, by outcome.
	OK      int `json:"ok"`
	Failed  int `json:"failed"`
	Unknown int `json:"unknown"`
	// Operations is the number of operations that each client began.
	Operations []int `json:"operations,omitempty"`

	Checks        int              `json:"checks"`
	CheckTimeouts int              `json:"check_timeouts"`
	Stats         sim.Stats        `json:"stats"`
	Measurements  sim.Measurements `json:"measurements,omitempty"`
	// Passed lists the checkers that had something to check. It is empty unless the verdict is ok.
	Passed []string `json:"passed,omitempty"`
	// Probes counts how often each probe was reached.
	Probes       map[string]int      `json:"probes,omitempty"`
	Covered      guestbuild.Coverage `json:"covered,omitempty"`
	Counts       sim.Counts          `json:"counts"`
	VirtualNanos int64               `json:"virtual_nanos"`
	// Mutants is a copy of sim.Report.Mutants.
	Mutants map[string]bool `json:"mutants,omitempty"`
}

// Hex is a uint64 encoded as a hexadecimal string, because some JSON parsers cannot represent 64-bit integers.
type Hex uint64

// MarshalText encodes h in the format of [Hex.String].
func (h Hex) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// String formats h as 16 hex digits with a 0x prefix.
func (h Hex) String() string { return fmt.Sprintf("0x%016x", uint64(h)) }

// UnmarshalText accepts any Go integer literal.
func (h *Hex) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 0, 64)
	*h = Hex(n)
	return err
}

// NewResult returns the Result for a run's report, or for its error if failed is not nil.
func NewResult(s Scenario, o sim.Options, rep *sim.Report, failed error) *Result {
	if failed != nil {
		return &Result{
			Seed:    Hex(s.Seed),
			Nodes:   s.Nodes,
			Module:  engine.ModuleHash(o.Module),
			Verdict: verdictFailed,
			Detail:  failed.Error(),
		}
	}
	return &Result{
		Seed: Hex(rep.Seed), Nodes: rep.Plan.Nodes, Module: rep.Module, Before: rep.Before, Hash: Hex(rep.Hash),
		Verdict: rep.Verdict, Fired: rep.Fired, Detail: rep.Detail,
		OK: rep.OK, Failed: rep.Failed, Unknown: rep.Unknown, Operations: rep.Operations,
		Checks: len(rep.Checks), CheckTimeouts: rep.CheckTimeouts, Passed: passedCheckers(rep),
		Stats: rep.Stats, Probes: rep.Probes, Covered: rep.Covered, Counts: rep.Counts, VirtualNanos: rep.VirtualNanos,
		Mutants: rep.Mutants, Measurements: rep.Measurements,
	}
}

// runResult is the result of running a scenario in a worker process.
type runResult struct {
	scenario  Scenario
	report    *Result       // nil if the run produced no report
	cpu       time.Duration // user and system CPU time
	output    []byte        // tail of the run's output
	log       []byte        // decision log, if any
	diagnosis string        // result of Diagnose
	err       error         // reason for a missing report
}

// verdict returns the verdict of the run, or verdictFailed if there is no report.
func (o *runResult) verdict() sim.Verdict {
	if o.report == nil {
		return verdictFailed
	}
	return o.report.Verdict
}

// undecided reports whether a checker timed out and no violation was found.
func (o *runResult) undecided() bool {
	return o.report != nil && o.report.Verdict == sim.VerdictTimeout && o.report.Fired == sim.FiredLimit
}

func (o *runResult) fired() string {
	if o.report == nil {
		return ""
	}
	return o.report.Fired
}

func (o *runResult) detail() string {
	switch {
	case o.diagnosis != "":
		return o.diagnosis
	case o.report != nil && o.report.Detail != "":
		return o.report.Detail
	case o.err != nil:
		return o.err.Error()
	}
	return "no details"
}

// print prints the result and the command that reproduces it.
func (o *runResult) print(w io.Writer) {
	fmt.Fprintf(w, "seed=0x%x verdict=%s fired=%s\n%s\n", o.scenario.Seed, o.verdict(), o.fired(), indent(o.detail()))
	o.scenario.PrintRunCommand(w)
}

// runner runs a scenario in another process.
type runner func(ctx context.Context, s Scenario) runResult

// maxKeptOutput is the number of trailing bytes of a worker's stderr that are retained.
const maxKeptOutput = 64 << 10

// tailWriter is an io.Writer that keeps only the last max bytes.
type tailWriter struct {
	max  int
	kept []byte
}

// Write implements io.Writer; it never fails.
func (t *tailWriter) Write(p []byte) (int, error) {
	t.kept = append(t.kept, p...)
	if over := len(t.kept) - t.max; over > 0 {
		t.kept = append(t.kept[:0], t.kept[over:]...)
	}
	return len(p), nil
}
