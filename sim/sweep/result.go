package sweep

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"holdfast/sim"
	"holdfast/sim/build"
	"holdfast/sim/engine"
)

// verdictFailed is the verdict of a run that the simulator itself could not finish, or that tested
// nothing.
const verdictFailed sim.Verdict = "failed"

// Result is the result of a run as JSON. Workers return it, and --report writes it.
type Result struct {
	Seed    Hex         `json:"seed"`
	Nodes   int         `json:"nodes"`
	Module  string      `json:"module"`
	Before  string      `json:"before,omitempty"` // module of the earlier version
	Hash    Hex         `json:"hash"`
	Verdict sim.Verdict `json:"verdict"`
	Fired   string      `json:"fired,omitempty"`
	Detail  string      `json:"detail,omitempty"`
	// Operations of the clients, by outcome.
	OK      int `json:"ok"`
	Failed  int `json:"failed"`
	Unknown int `json:"unknown"`
	// Operations is the number of operations that each client began.
	Operations []int `json:"operations,omitempty"`

	Checks        int       `json:"checks"`
	CheckTimeouts int       `json:"check_timeouts"`
	Stats         sim.Stats `json:"stats"`
	// Probes is how often each probe was reached.
	Probes       map[string]int `json:"probes,omitempty"`
	Covered      build.Coverage `json:"covered,omitempty"`
	Counts       sim.Counts     `json:"counts"`
	VirtualNanos int64          `json:"virtual_nanos"`
}

// Hex is a number of 64 bits as text, because JSON numbers are too small for it in some languages.
type Hex uint64

// MarshalText writes 0x and 16 digits.
func (h Hex) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// String returns 0x and 16 digits.
func (h Hex) String() string { return fmt.Sprintf("0x%016x", uint64(h)) }

// UnmarshalText accepts any format of Go.
func (h *Hex) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 0, 64)
	*h = Hex(n)
	return err
}

// NewResult converts the report of a run, or its error.
func NewResult(s Scenario, o sim.Options, rep *sim.Report, failed error) *Result {
	if failed != nil {
		return &Result{Seed: Hex(s.Seed), Nodes: s.Nodes, Module: engine.ModuleHash(o.Module), Verdict: verdictFailed, Detail: failed.Error()}
	}
	return &Result{
		Seed: Hex(rep.Seed), Nodes: rep.Plan.Nodes, Module: rep.Module, Before: rep.Before, Hash: Hex(rep.Hash),
		Verdict: rep.Verdict, Fired: rep.Fired, Detail: rep.Detail,
		OK: rep.OK, Failed: rep.Failed, Unknown: rep.Unknown, Operations: rep.Operations,
		Checks: len(rep.Checks), CheckTimeouts: rep.CheckTimeouts,
		Stats: rep.Stats, Probes: rep.Probes, Covered: rep.Covered, Counts: rep.Counts, VirtualNanos: rep.VirtualNanos,
	}
}

// outcome is the result of a child process that played a scenario.
type outcome struct {
	scenario Scenario
	report   *Result       // nil: there is none
	cpu      time.Duration // user and system
	output   []byte        // the last of it
	log      []byte        // its decision log, if it wrote one
	err      error         // why there is no report
}

// verdict returns the verdict of the run, verdictFailed if it has none.
func (o *outcome) verdict() sim.Verdict {
	if o.report == nil {
		return verdictFailed
	}
	return o.report.Verdict
}

// undecided reports whether a checker ran out of time and nothing else was found.
func (o *outcome) undecided() bool {
	return o.report != nil && o.report.Verdict == sim.VerdictTimeout && o.report.Fired == sim.FiredLimit
}

func (o *outcome) fired() string {
	if o.report == nil {
		return ""
	}
	return o.report.Fired
}

func (o *outcome) detail() string {
	switch {
	case o.report != nil && o.report.Detail != "":
		return o.report.Detail
	case o.err != nil:
		return o.err.Error()
	}
	return "no details"
}

// runner plays a scenario in another process.
type runner func(ctx context.Context, s Scenario) outcome

// maxKeptOutput is how much of a child's last output is kept.
const maxKeptOutput = 64 << 10

// warm compiles the module into the cache, so that this time is not part of a measured run.
func warm(ctx context.Context, play runner, s Scenario) error {
	s.Seed, s.Nodes, s.Duration, s.Faults, s.Workloads = 0, sim.MinNodes, sim.MinDuration, nil, nil
	s.UntilStep, s.Twice = 1, false
	o := play(ctx, s)
	if o.report == nil {
		return fmt.Errorf("compile %s: %w", s.Module, o.err)
	}
	return nil
}

// tailWriter keeps the last bytes of what is written to it.
type tailWriter struct {
	max  int
	kept []byte
}

// Write never fails.
func (t *tailWriter) Write(p []byte) (int, error) {
	t.kept = append(t.kept, p...)
	if over := len(t.kept) - t.max; over > 0 {
		t.kept = append(t.kept[:0], t.kept[over:]...)
	}
	return len(p), nil
}
