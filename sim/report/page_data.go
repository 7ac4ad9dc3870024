package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/sim"
	"holdfast/sim/fault"
)

func hex(n uint64) string { return fmt.Sprintf("0x%x", n) }

// clip truncates s to maxText bytes.
func clip(s string) string { return truncate(s, maxText) }

func truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit], "") + "…"
}

func (r *Report) faults(d *data) {
	rec := r.src.Recording
	for _, i := range nearest(len(rec.Faults), MaxPageFaults, func(i int) (int, int64) {
		return 0, r.focus.distance(rec.Faults[i].At, rec.Faults[i].At)
	}) {
		f := &rec.Faults[i]
		d.Faults = append(d.Faults, faultBand{
			ID:      f.ID,
			Kind:    string(f.Action),
			At:      f.At,
			End:     f.End,
			Members: d.affectedMembers(f),
			Text:    clip(f.Effect),
			Index:   i,
		})
	}
	d.LeftOut.Faults = max(len(rec.Faults)-MaxPageFaults, 0)
}

// affectedMembers returns the members affected by a fault, or nil if it affects all members.
func (d *data) affectedMembers(f *sim.InjectedFault) []int {
	switch f.Variant {
	case fault.Split, fault.Ring, fault.Bridge, fault.Foreign, fault.ForeignForming:
		return nil
	}
	return []int{d.member(f.Member)}
}

// Message flags. A message is encoded as the array [from, to, sent, latency, type, flags, bytes, term, index, entries,
// commit index], with a latency of -1 if it never arrived.
const (
	wasResent   = 1 << iota // lost and retransmitted
	wasDelayed              // delayed by a fault
	wasAccepted             // a successful response
)

func (r *Report) messages(d *data) {
	rec := r.src.Recording
	kept := r.focus.messages(rec.Messages)
	d.LeftOut.Messages = len(rec.Messages) - len(kept) + rec.MessagesOmitted
	for _, i := range kept {
		m := &rec.Messages[i]
		name := string(m.Frame.Kind)
		if name == "" {
			name = "continued"
		}
		k := slices.Index(d.Kinds, name)
		if k < 0 {
			k = len(d.Kinds)
			d.Kinds = append(d.Kinds, name)
		}
		latency := int64(-1)
		what := 0
		if m.Arrived > 0 {
			latency = m.Arrived - m.Sent
		}
		if m.Retransmitted {
			what |= wasResent
		}
		if m.Arrived > m.Due {
			what |= wasDelayed
		}
		if m.Frame.OK {
			what |= wasAccepted
		}
		s := &m.Frame
		d.Messages = append(d.Messages, [11]int64{
			int64(m.From), int64(m.To), m.Sent, latency, int64(k), int64(what), int64(m.Bytes), int64(s.Term),
			int64(s.Index),
			int64(s.Entries), int64(s.Commit),
		})
	}
}

func (r *Report) operations(d *data) {
	h, f := r.src.Recording.History, r.focus
	kept := nearest(len(h), MaxPageOperations, func(i int) (int, int64) {
		class := 1
		if f != nil && (slices.Contains(f.ops, i) || concerns(&h[i], f.finding.Key)) {
			class = 0
		}
		return class, f.distance(h[i].Call, h[i].Return)
	})
	d.LeftOut.Operations = len(h) - len(kept)
	t := &summarizer{src: r.src, focus: f}
	for _, i := range kept {
		o := &h[i]
		kind, key := label(o)
		d.Ops = append(d.Ops, operation{
			Index:   i,
			Process: o.Process,
			Kind:    kind,
			Reads:   o.Op.Reads(),
			Key:     clip(key),
			Call:    o.Call,
			Return:  o.Return,
			Outcome: string(o.Outcome),
			Member:  d.member(t.member(o.Member)),
			Request: clip(t.describeRequest(o)),
			Result:  clip(t.describeResult(o)),
			At:      o.ModifiedIndex,
			Error:   clip(o.Error),
		})
	}
}

// label returns the name and the key with which the timeline shows an operation. A v3 key can contain any byte.
func label(o *jepsen.Operation) (kind, key string) {
	if o.V3 == nil {
		return string(o.Op), o.Key
	}
	quoted := strconv.Quote(o.V3.FirstKey())
	return o.V3.Method(), quoted[1 : len(quoted)-1]
}

// subject adds the highlighted finding to d.
func (r *Report) subject(d *data) {
	f := r.focus
	if f == nil {
		return
	}
	d.Focus = &subject{
		Main:    f.main,
		Ops:     f.ops,
		From:    f.from,
		To:      f.to,
		At:      f.finding.At,
		Key:     f.finding.Key,
		Checker: r.src.Report.Fired,
	}
	if f.explanation != nil {
		d.Order = r.order(f.explanation)
	}
}

// order converts an explanation to its display form.
func (r *Report) order(e *etcdv2.Explanation) *order {
	t := &summarizer{src: r.src, focus: r.focus}
	o := &order{Key: clip(e.Key), Of: len(e.Ops), Before: max(len(e.Order)-maxOrder, 0)}
	at := int64(0)
	words := func(i int) placed {
		op := &e.Ops[i]
		h := r.src.Recording.History
		at := find(h, op.Process, op.Call)
		log := ""
		if at >= 0 { // prefer the client's view of the operation to the log's
			if h[at].Outcome != op.Outcome {
				log = fmt.Sprintf(" (the write was committed at index %d)", op.ModifiedIndex)
			}
			op = &h[at]
		}
		return placed{Index: at, At: op.Call, Text: clip(t.describeRequest(op) + "; " + t.describeResult(op) + log)}
	}
	for n, i := range e.Order {
		at = max(at, e.Ops[i].Call) // earliest possible linearization point
		if n < o.Before {
			continue
		}
		p := words(i)
		p.At = at
		p.State = clip(e.States[n])
		o.Placed = append(o.Placed, p)
	}
	for _, n := range e.Next {
		p := words(n.Op)
		p.State = clip(n.Why)
		o.Next = append(o.Next, p)
	}
	return o
}
