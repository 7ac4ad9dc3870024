package report

import (
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/sim"
)

// Source is the input of a report: the results of a finished run and its provenance.
type Source struct {
	Log       string // file name of the decision log, if any
	Commit    string // commit of the simulator
	Report    *sim.Report
	Recording *sim.Recording
	// Settings describes a run of real processes, and is displayed in place of the plan and totals. It is nil for a
	// simulation.
	Settings []string
}

// focus is the finding that the report of a failed run highlights.
type focus struct {
	finding jepsen.Finding
	// ops holds the history indexes of the operations involved. main is the operation with the invalid result, or -1 if
	// the finding involves no operation.
	ops  []int
	main int
	// explanation is set if the history is not linearizable, even if a different check determined the verdict.
	explanation *etcdv2.Explanation
	from, to    int64 // the time span of the finding
}

// linearizable is the name of the checker that searches for an order of the operations.
const linearizable = "linearizable"

// unordered reports whether the finding is a linearizability violation with an explanation.
func (f *focus) unordered() bool { return f.finding.Checker == linearizable && f.explanation != nil }

// explainLimit bounds the wall-clock time spent searching for an explanation.
const explainLimit = 5 * time.Second

// focusOn returns the finding that determined the verdict, or nil if the run passed.
func focusOn(src *Source) *focus {
	rep, rec := src.Report, src.Recording
	if rep.Verdict == sim.VerdictOK {
		return nil
	}
	f := &focus{main: -1, finding: jepsen.Finding{Checker: rep.Fired, Detail: rep.Detail, At: rep.VirtualNanos}}
	for _, c := range rep.Checks {
		if c.Checker == rep.Fired && len(c.Findings) > 0 {
			f.finding = c.Findings[0]
		}
		if c.Checker == linearizable && c.Verdict == jepsen.Illegal && rec.Run != nil {
			f.explanation = etcdv2.Explain(rec.Run, c.Findings[0].Key, explainLimit)
		}
	}
	switch rep.Fired {
	case "host":
		f.finding.At = lastAct(rec, "violation", f.finding.At)
	case "crash":
		f.finding.At = lastAct(rec, "exit", f.finding.At)
	}
	f.findOps(rec)
	f.from = f.finding.At
	f.to = f.finding.At
	if rep.Fired == "progress" {
		f.from = rep.Plan.QuietAtNanos // progress is required from the start of the quiet period
	}
	for _, i := range f.ops {
		f.from = min(f.from, rec.History[i].Call)
		f.to = max(f.to, rec.History[i].Return)
	}
	return f
}

// lastAct returns the time of the last timeline entry of type what. If there is none, it returns otherwise.
func lastAct(rec *sim.Recording, what string, otherwise int64) int64 {
	for i := len(rec.Events) - 1; i >= 0; i-- {
		if rec.Events[i].What == what {
			return rec.Events[i].At
		}
	}
	return otherwise
}

// findOps identifies the operations that the finding's explanation rejects or that its text mentions.
func (f *focus) findOps(rec *sim.Recording) {
	var involved []int
	switch {
	case f.unordered():
		for _, n := range f.explanation.Next {
			o := &f.explanation.Ops[n.Op]
			if i := find(rec.History, o.Process, o.Call); i >= 0 {
				involved = append(involved, i)
			}
		}
	case rec.Run != nil:
		for _, i := range rec.Run.Mentioned(&f.finding) {
			o := &rec.Run.History[i]
			if i := find(rec.History, o.Process, o.Call); i >= 0 {
				involved = append(involved, i)
			}
		}
	}
	f.ops = involved
	if len(involved) == 0 {
		return
	}
	f.main = involved[0]
	if f.unordered() {
		return
	}
	for _, i := range involved { // prefer a read, which shows the violation more clearly than a write
		if rec.History[i].Op.Reads() {
			f.main = i
			break
		}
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

// concerns reports whether an operation involves key, one of its ancestors or one of its descendants.
func concerns(o *jepsen.Operation, key string) bool {
	return key != "" && (o.Key == key || o.Node == key || strings.HasPrefix(o.Key, key+"/") ||
		strings.HasPrefix(key, strings.TrimSuffix(o.Key, "/")+"/") &&
			!(o.Op.Reads() && !o.Recursive && o.Op != jepsen.List))
}
