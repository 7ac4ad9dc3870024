package report

import (
	"fmt"
	"strings"

	"holdfast/jepsen"
	"holdfast/sim"
)

// finding describes the contradiction and its reason.
func (t *summarizer) finding() []string {
	f := t.focus
	var out []string
	if f.unordered() && f.main >= 0 {
		out = t.unexplained(f.explanation)
	} else {
		if f.main >= 0 {
			o := &t.src.Recording.History[f.main]
			out = append(out, fmt.Sprintf("%s, called at %s; %s. This result is not allowed.", t.asks(o), seconds(o.Call), t.came(o)))
		}
		out = append(out, strings.Split(squeeze(f.finding.Detail), "\n")...)
		if f.finding.Checker == sim.FiredLimit || f.finding.Checker == "" {
			return out
		}
	}
	if p := promises[f.finding.Checker]; p != "" {
		out = append(out, p)
	}
	if e := f.explanation; e != nil && !f.unordered() {
		of := e.Key
		if of == "" {
			of = "the entire tree"
		}
		out = append(out, fmt.Sprintf("The operations on %s are also not linearizable: only %d of %d can be ordered.", of, len(e.Order), len(e.Ops)))
	}
	return out
}

// unexplained describes why no order of the operations explains all answers.
func (t *summarizer) unexplained(e *jepsen.Explanation) []string {
	h := t.src.Recording.History
	o := &h[t.focus.main]
	of := e.Key
	if of == "" {
		of = "the entire tree"
	}
	out := []string{fmt.Sprintf("%s, called at %s; %s. No ordering of the operations on %s allows this result.", t.asks(o), seconds(o.Call), t.came(o), of)}
	state := "nothing"
	if n := len(e.States); n > 0 {
		state = e.States[n-1]
	}
	out = append(out, fmt.Sprintf("The longest valid ordering covers %d of %d operations and ends in state %s. No remaining operation can come next:", len(e.Order), len(e.Ops), state))
	for _, n := range e.Next {
		out = append(out, fmt.Sprintf("- %s at %s: %s.", t.asks(&e.Ops[n.Op]), seconds(e.Ops[n.Op].Call), n.Why))
	}
	return out
}

func seconds(nanos int64) string { return fmt.Sprintf("%.6f s", float64(nanos)/1e9) }
