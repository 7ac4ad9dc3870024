package report

import (
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/etcdv2"
	"holdfast/sim"
)

// Source is the input of a report: the results of a finished run and its provenance.
type Source struct {
	Replay    string // command line that repeats the run, if any
	Commit    string // commit of the simulator
	Report    *sim.Report
	Recording *sim.Recording
	// Settings describes a run of real processes, and is displayed in place of the plan and totals. It is nil for a
	// simulation.
	Settings []string
}

// focus is the finding that the report of a failed run highlights.
type focus struct {
	finding anomaly.Finding
	// ops holds the history indexes of the operations involved. main is the operation with the invalid result, or -1 if
	// there is none.
	ops  []int
	main int
	// explanation is set if the history is not linearizable, even if a different check determined the verdict.
	explanation *etcdv2.Explanation
	from, to    int64 // the time span of the finding
}

// Names of the checkers that search for an order of the operations, and that compare the members' logs.
const (
	linearizable = "linearizable"
	invariants   = "invariants"
)

// explainLimit bounds the wall-clock time spent searching for an explanation.
const explainLimit = 5 * time.Second

// focusOn returns the finding that determined the verdict, or nil if the run passed.
func focusOn(src *Source) *focus {
	rep, rec := src.Report, src.Recording
	if rep.Verdict == sim.VerdictOK {
		return nil
	}
	f := &focus{main: -1, finding: anomaly.Finding{Kind: anomaly.Inconclusive, Detail: rep.Detail, At: rep.VirtualNanos}}
	if rep.Verdict == sim.VerdictNondeterminism {
		f.finding.Kind = anomaly.Nondeterminism
	} else if len(rep.Findings) > 0 {
		f.finding = rep.Findings[0]
	}
	for _, c := range rep.Checks {
		// The host only samples states, so a checker that found a divergence has located it more precisely.
		if len(c.Findings) > 0 && (c.Checker == rep.Fired || c.Checker == invariants && bothDiverge(c.Findings[0], f.finding)) {
			f.finding = c.Findings[0]
		}
		if c.Checker == linearizable && c.Verdict == jepsen.Illegal && rec.Run != nil {
			sameKey := slices.IndexFunc(c.Findings, func(other anomaly.Finding) bool { return other.Key == f.finding.Key })
			f.explanation = etcdv2.Explain(rec.Run, c.Findings[max(sameKey, 0)].Key, explainLimit)
		}
	}
	f.findOps(rec)
	f.from = f.finding.At
	f.to = f.finding.At
	if rep.Fired == "progress" {
		f.from = rep.Plan.QuietAtNanos // progress is required from the start of the quiet period
	}
	for _, e := range f.finding.Evidence {
		f.from = min(f.from, e.At)
	}
	for _, i := range f.ops {
		f.to = max(f.to, rec.History[i].Return)
	}
	return f
}

func bothDiverge(a, b anomaly.Finding) bool { return a.Kind == anomaly.Divergence && b.Kind == a.Kind }

// findOps locates the operations of the evidence in the history.
func (f *focus) findOps(rec *sim.Recording) {
	for _, e := range f.finding.Evidence {
		if i := find(rec.History, e.Process, e.At); e.Operation && i >= 0 {
			f.ops = append(f.ops, i)
		}
	}
	// An operation that returned before the violation, such as the write of a key that expires too early, is valid.
	// If a history is not linearizable, the time of the finding is that of the last of several invalid operations.
	if len(f.ops) > 0 && (rec.History[f.ops[0]].Return >= f.finding.At || f.finding.Kind == anomaly.NotLinearizable) {
		f.main = f.ops[0]
	}
}

func find(h jepsen.History, process int, call int64) int {
	for i := range h {
		if h[i].Process == process && h[i].Call == call {
			return i
		}
	}
	return -1
}

// concerns reports whether an operation involves a v2 key, one of its ancestors or one of its descendants.
func concerns(o *jepsen.Operation, key string) bool {
	return key != "" && o.V3 == nil && (o.Key == key || o.Node == key || strings.HasPrefix(o.Key, key+"/") ||
		strings.HasPrefix(key, strings.TrimSuffix(o.Key, "/")+"/") &&
			!(o.Op.Reads() && !o.Recursive && o.Op != jepsen.List))
}
