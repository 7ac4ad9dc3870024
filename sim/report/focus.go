package report

import (
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim"
)

// Source is the input of a report: a finished run and where it came from.
type Source struct {
	Log       string // name of its decision log; empty: none
	Commit    string // commit of the simulator
	Report    *sim.Report
	Recording *sim.Recording
	// Settings describes a run of real processes, in place of the simulator's plan and totals; nil for a simulation.
	Settings []string
}

// focus is what the report of a failed run is about.
type focus struct {
	finding jepsen.Finding
	// ops has the operations of the finding, as indices of the history. main is the one with the
	// impossible result; -1: the finding is not about an operation.
	ops  []int
	main int
	// explanation is set if the history is not linearizable, even if something more serious decided
	// the verdict.
	explanation *jepsen.Explanation
	from, to    int64 // the time span of the finding
}

// linearizable is the name of the checker that searches for an order of the operations.
const linearizable = "linearizable"

// unordered reports whether the verdict is that the history is not linearizable, and the reason is
// known.
func (f *focus) unordered() bool { return f.finding.Checker == linearizable && f.explanation != nil }

// explainLimit bounds the search for that reason, in real time.
const explainLimit = 5 * time.Second

// focusOn finds the reason for the verdict; nil for a successful run.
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
			f.explanation = jepsen.Explain(rec.Run, c.Findings[0].Key, explainLimit)
		}
	}
	switch rep.Fired {
	case "host":
		f.finding.At = lastAct(rec, "violation", f.finding.At)
	case "crash":
		f.finding.At = lastAct(rec, "exit", f.finding.At)
	}
	f.findOps(rec)
	f.from, f.to = f.finding.At, f.finding.At
	if rep.Fired == "progress" {
		f.from = rep.Plan.QuietAtNanos // progress was due from then on
	}
	for _, i := range f.ops {
		f.from, f.to = min(f.from, rec.History[i].Call), max(f.to, rec.History[i].Return)
	}
	return f
}

// lastAct returns the time of the last line of that type, or else the given time.
func lastAct(rec *sim.Recording, what string, otherwise int64) int64 {
	for i := len(rec.Acts) - 1; i >= 0; i-- {
		if rec.Acts[i].What == what {
			return rec.Acts[i].At
		}
	}
	return otherwise
}

// findOps finds the operations of the finding: those that its explanation rejects, or that its text
// mentions.
func (f *focus) findOps(rec *sim.Recording) {
	var told []int
	switch {
	case f.unordered():
		for _, n := range f.explanation.Next {
			o := &f.explanation.Ops[n.Op]
			if i := find(rec.History, o.Process, o.Call); i >= 0 {
				told = append(told, i)
			}
		}
	case rec.Run != nil:
		for _, i := range rec.Run.Mentioned(&f.finding) {
			o := &rec.Run.History[i]
			if i := find(rec.History, o.Process, o.Call); i >= 0 {
				told = append(told, i)
			}
		}
	}
	if f.ops = told; len(told) == 0 {
		return
	}
	f.main = told[0]
	if f.unordered() {
		return
	}
	for _, i := range told { // a wrong read shows the contradiction better than a write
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

// concerns reports whether an operation has to do with a key: it names the key, or a directory
// above or below it.
func concerns(o *jepsen.Operation, key string) bool {
	return key != "" && (o.Key == key || o.Node == key || strings.HasPrefix(o.Key, key+"/") ||
		strings.HasPrefix(key, strings.TrimSuffix(o.Key, "/")+"/") && !(o.Op.Reads() && !o.Recursive && o.Op != jepsen.List))
}
