package jepsen

import (
	"cmp"
	"fmt"
	"time"

	"holdfast/jepsen/anomaly"
)

// Seconds formats nanoseconds as seconds.
func Seconds(ns int64) string { return fmt.Sprintf("%.6f s", float64(ns)/1e9) }

// Duration rounds nanoseconds to a precision that suits their magnitude.
func Duration(nanos int64) time.Duration {
	d := time.Duration(nanos)
	switch {
	case d >= time.Second:
		return d.Round(time.Millisecond)
	case d >= time.Millisecond:
		return d.Round(100 * time.Microsecond)
	}
	return d.Round(time.Microsecond)
}

// Describe returns an operation as evidence, which prints as a phrase such as "client 2's read of /a via m1".
func (r *Run) Describe(o *Operation) anomaly.Evidence {
	member := r.MemberName(o.Member)
	if o.V3 != nil {
		v3 := o.V3Op()
		v3.Member = member
		return v3.Evidence()
	}
	text := fmt.Sprintf("client %d's %s of %s via %s", o.Client(), cmp.Or(nouns[o.Op], string(o.Op)), o.Key, member)
	return anomaly.Evidence{At: o.Call, Text: text, Member: member, Operation: true, Process: o.Process}
}

// nouns holds the usual terms for the kinds of operations whose names are abbreviated.
var nouns = map[Kind]string{ // never iterated
	CAS:       "compare-and-swap",
	CAD:       "compare-and-delete",
	InOrder:   "in-order write",
	LocalRead: "local read",
	LocalList: "local list",
	Stream:    "watch stream",
	Save:      "snapshot",
	StaleSave: "stale snapshot",
	Manage:    "request",
}

// DescribeVote returns a vote as evidence.
func (r *Run) DescribeVote(v *Vote) anomaly.Evidence {
	verb := "votes"
	if v.ReadBack {
		verb = "loads from its disk a vote"
	}
	return anomaly.Event(v.Member, v.At, "%s %s for %s in term %d", v.Member, verb, r.MemberName(v.Candidate), v.Term)
}

// Evidence implements [anomaly.Witness].
func (r *Role) Evidence() anomaly.Evidence {
	if r == nil {
		return anomaly.Evidence{}
	}
	return anomaly.Event(r.Member, r.At, "%s becomes %s in term %d", r.Member, r.State, r.Term)
}

// Evidence implements [anomaly.Witness].
func (k *Commit) Evidence() anomaly.Evidence {
	switch {
	case k == nil:
		return anomaly.Evidence{}
	case k.Restored:
		return anomaly.Event(k.Member, k.At, "%s loads a snapshot that ends at log entry %d", k.Member, k.LogIndex)
	}
	e := anomaly.Event(k.Member, k.At, "%s applies log entry %d of term %d", k.Member, k.LogIndex, k.Term)
	e.LogIndex = k.LogIndex
	if len(k.Events) == 0 || k.Events[0].Action == ActionInternal {
		return e
	}
	e.Text += ": " + k.Events[0].String()
	if len(k.Events) > 1 {
		e.Text += fmt.Sprintf(", and %d more", len(k.Events)-1)
	}
	return e
}
