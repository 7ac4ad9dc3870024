package report

import (
	"fmt"
	"strings"

	"holdfast/jepsen/etcdv2"
	"holdfast/sim"
)

// finding describes the violation and explains it.
func (t *summarizer) finding() []string {
	f := t.focus
	var out []string
	if f.unordered() && f.main >= 0 {
		out = t.unexplained(f.explanation)
	} else {
		if f.main >= 0 {
			o := &t.src.Recording.History[f.main]
			out = append(out, fmt.Sprintf("%s, called at %s; %s. This result is not allowed.",
				t.describeRequest(o), seconds(o.Call), t.describeResult(o)))
		}
		out = append(out, strings.Split(abbreviateRuns(f.finding.Detail), "\n")...)
		if f.finding.Checker == sim.FiredLimit || f.finding.Checker == "" {
			return out
		}
	}
	if p := properties[f.finding.Checker]; p != "" {
		out = append(out, p)
	}
	if e := f.explanation; e != nil && !f.unordered() {
		out = append(out, fmt.Sprintf("The operations on %s are also not linearizable: only %d of %d can be ordered.",
			e.Key, len(e.Order), len(e.Ops)))
	}
	return out
}

// unexplained describes why no ordering of the operations is consistent with all responses.
func (t *summarizer) unexplained(e *etcdv2.Explanation) []string {
	h := t.src.Recording.History
	o := &h[t.focus.main]
	out := []string{
		fmt.Sprintf("%s, called at %s; %s. No ordering of the operations on %s allows this result.",
			t.describeRequest(o), seconds(o.Call), t.describeResult(o), e.Key),
	}
	state := "nothing"
	if n := len(e.States); n > 0 {
		state = e.States[n-1]
	}
	out = append(out,
		fmt.Sprintf("The longest valid ordering covers %d of %d operations and ends in state %s. No remaining operation can come next:",
			len(e.Order), len(e.Ops), state))
	for _, n := range e.Next {
		out = append(out, fmt.Sprintf("- %s at %s: %s.", t.describeRequest(&e.Ops[n.Op]), seconds(e.Ops[n.Op].Call), n.Why))
	}
	return out
}

func seconds(nanos int64) string { return fmt.Sprintf("%.6f s", float64(nanos)/1e9) }
