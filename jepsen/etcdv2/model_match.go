package etcdv2

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

var actionOf = map[jepsen.Kind]string{
	jepsen.Write:     jepsen.ActionSet,
	jepsen.Create:    jepsen.ActionCreate,
	jepsen.Update:    jepsen.ActionUpdate,
	jepsen.CAS:       jepsen.ActionCAS,
	jepsen.Refresh:   jepsen.ActionUpdate,
	jepsen.Delete:    jepsen.ActionDelete,
	jepsen.CAD:       jepsen.ActionCAD,
	jepsen.InOrder:   jepsen.ActionCreate,
	jepsen.MakeDir:   jepsen.ActionCreate,
	jepsen.SetDir:    jepsen.ActionSet,
	jepsen.RemoveDir: jepsen.ActionDelete,
	jepsen.RemoveAll: jepsen.ActionDelete,
}

// compares reports whether the operation is conditional on a value or an index.
func compares(o *jepsen.Operation) bool {
	return o.Op == jepsen.CAS || o.Op == jepsen.CAD || o.Op == jepsen.Refresh && (o.Prev != "" || o.PrevIndex != 0)
}

// expectedAction returns the action of the event that the operation produces.
func expectedAction(o *jepsen.Operation) string {
	switch {
	case o.Op == jepsen.Refresh && compares(o):
		return jepsen.ActionCAS
	case hasVariant(o, refreshBySet):
		return jepsen.ActionSet
	}
	return actionOf[o.Op]
}

// mismatch returns the reason why e cannot be the effect of o, or "" if it can.
func mismatch(o *jepsen.Operation, e *jepsen.Event) string {
	if want := expectedAction(o); e.Action != want {
		return fmt.Sprintf("its action is %s", e.Action)
	}
	if o.Op == jepsen.InOrder {
		if parent(e.Key) != o.Key {
			return fmt.Sprintf("its key %s is not in %s", e.Key, o.Key)
		}
	} else if e.Key != o.Key {
		return fmt.Sprintf("its key is %s", e.Key)
	}
	if e.Refresh != (o.Op == jepsen.Refresh) {
		return fmt.Sprintf("it has refresh=%v", e.Refresh)
	}
	switch o.Op {
	case jepsen.Write, jepsen.Create, jepsen.Update, jepsen.CAS, jepsen.InOrder:
		if e.Value != o.Arg {
			return fmt.Sprintf("its value is %q", e.Value)
		}
	case jepsen.MakeDir, jepsen.SetDir:
		if !e.Dir {
			return "it is not a directory"
		}
	case jepsen.Delete:
		if e.Dir {
			return "it removes a directory"
		}
	}
	if compares(o) {
		switch {
		case otherIndex(o, e.PrevIndex):
			return fmt.Sprintf("it replaces index %d", e.PrevIndex)
		case otherValue(o, e.PrevValue):
			return fmt.Sprintf("it replaces %q", e.PrevValue)
		}
	}
	return ""
}

// responseMismatch describes how the response to an acknowledged write differs from its event or log entry, or returns
// "" if they match.
func responseMismatch(o *jepsen.Operation, g *loggedEvent) string {
	key := cmp.Or(o.Node, o.Key)
	e := g.Event
	shows := !omitsNode(o)
	if shows && restricted(o) && o.PrevModified == 0 {
		hidden := *e
		hidden.PrevIndex = 0
		hidden.PrevValue = ""
		hidden.Details = jepsen.Details{Expires: e.Expires}
		e = &hidden
	}
	switch {
	case o.Action != e.Action:
		return fmt.Sprintf("the response has action %q", o.Action)
	case !shows && o.Missing != (e.PrevIndex == 0):
		return fmt.Sprintf("the response status indicates created=%v", o.Missing)
	case !shows: // the response has no node, so check only the headers
	case key != e.Key:
		return fmt.Sprintf("the response has key %s", key)
	case o.Dir != e.Dir:
		return fmt.Sprintf("the response has dir=%v", o.Dir)
	case o.CreatedIndex != e.CreatedIndex:
		return fmt.Sprintf("the response has createdIndex %d (0 if missing), but the event has %d",
			o.CreatedIndex, e.CreatedIndex)
	case o.PrevModified != e.PrevIndex:
		return fmt.Sprintf("the response reports replacing index %d (0 if none)", o.PrevModified)
	case o.Result != e.PrevValue:
		return fmt.Sprintf("the response reports replacing %q", o.Result)
	case o.Echoed != nil:
		return fmt.Sprintf("the response has the value %q", *o.Echoed)
	case o.TTLLeft != e.TTLLeft || o.Details != e.Details:
		return fmt.Sprintf("the response has a TTL of %d s and %+v, but the event has %d s and %+v",
			o.TTLLeft, o.Details, e.TTLLeft, e.Details)
	}
	switch {
	case o.EtcdIndex != e.Index:
		return fmt.Sprintf("the response has X-Etcd-Index %d", o.EtcdIndex)
	case o.RaftIndex != g.LogIndex:
		return fmt.Sprintf("the response has X-Raft-Index %d (0 if missing), but the entry has %d", o.RaftIndex, g.LogIndex)
	case o.RaftTerm != g.Term:
		return fmt.Sprintf("the response has X-Raft-Term %d (0 if missing), but the entry has %d", o.RaftTerm, g.Term)
	}
	return ""
}

// causes maps events to the operations that caused them, and back.
type causes struct {
	of    map[uint64]int // maps a store index to a history index
	event []uint64       // maps a history index to a store index, or to 0
}

// cause returns the operation that caused the event at index, or nil if it is unknown.
func (m *causes) cause(r *jepsen.Run, index uint64) *jepsen.Operation {
	if at, ok := m.of[index]; ok {
		return &r.History[at]
	}
	return nil
}

func (m *causes) pair(op int, index uint64) {
	m.of[index] = op
	m.event[op] = index
}

// findCauses matches each event in the log to the operation that caused it, and reports contradictions to c.
// Acknowledged operations are matched by index; unknown operations by value or, lacking a value, by key, kind and time.
func findCauses(r *jepsen.Run, l *eventLog, c *jepsen.Collector) *causes {
	m := &causes{of: make(map[uint64]int, len(l.events)), event: make([]uint64, len(r.History))}
	for i := range r.History {
		if o := &r.History[i]; !o.Op.Reads() && o.Outcome == jepsen.OK && o.ModifiedIndex != 0 {
			m.claim(r, l, c, i)
		}
	}
	byValue, byKey := candidates(r.History)
	applied := map[string]uint64{} // index of the first event for each value
	for g := range l.all {
		if g.Action == jepsen.ActionInternal || g.Action == jepsen.ActionExpire {
			continue
		}
		if g.Action == jepsen.ActionRestore {
			m.matchRestore(r, l, g, c)
			continue
		}
		if g.Refresh || jepsen.Removes(g.Action) || g.Value == "" {
			if m.cause(r, g.Index) == nil {
				m.matchSilent(r, g, byKey[g.Key], c)
			}
			continue
		}
		if m.cause(r, g.Index) == nil {
			m.matchValue(r, g, byValue[g.Value], applied[g.Value], c)
		}
		if applied[g.Value] == 0 {
			applied[g.Value] = g.Index
		}
	}
	if len(r.Commits) > 0 {
		m.reportMissingRestores(r, c)
	}
	return m
}

// claim matches an acknowledged write to the event at the index in its response.
func (m *causes) claim(r *jepsen.Run, l *eventLog, c *jepsen.Collector, i int) {
	o := &r.History[i]
	g := l.at(o.ModifiedIndex)
	if g == nil {
		if len(r.Commits) > 0 {
			c.Add(anomaly.LostWrite, o.Key, o.Return,
				"%s was acknowledged at index %d, but no member applied that event; the last event is %d",
				r.Describe(o), o.ModifiedIndex, l.last())
		}
		return
	}
	if other, taken := m.of[o.ModifiedIndex]; taken {
		c.Add(anomaly.LostWrite, o.Key, o.Return, "%s was acknowledged at index %d, and so was %s",
			r.Describe(o), o.ModifiedIndex, r.Describe(&r.History[other]))
		return
	}
	m.pair(i, o.ModifiedIndex)
	why := mismatch(o, g.Event)
	if why == "" {
		why = responseMismatch(o, g)
	}
	switch {
	case why != "":
		c.Add(anomaly.LostWrite, o.Key, o.Return,
			"%s was acknowledged at index %d, but the event at that index is: %s; %s",
			r.Describe(o), o.ModifiedIndex, g, why)
	case g.At < o.Call:
		c.Add(anomaly.PhantomWrite, o.Key, o.Call,
			"%s was acknowledged at index %d, which %s had applied before the call, at %s",
			r.Describe(o), o.ModifiedIndex, g.Member, jepsen.Seconds(g.At)).Cite(g)
	case g.At > o.Return:
		c.Add(anomaly.EarlyAcknowledgment, o.Key, o.Return,
			"%s was acknowledged at index %d before any member had applied it; %s applied it first, at %s",
			r.Describe(o), o.ModifiedIndex, g.Member, jepsen.Seconds(g.At)).Cite(g)
	}
}

// candidates returns the history indexes of the writes in h. byValue groups writes by their value. byKey groups the
// writes that have neither a value nor a known store index.
func candidates(h jepsen.History) (byValue, byKey map[string][]int) {
	byValue = map[string][]int{}
	byKey = map[string][]int{}
	for i := range h {
		o := &h[i]
		switch {
		case o.Op.Reads() || o.Op.Restores():
		case o.Arg != "":
			byValue[o.Arg] = append(byValue[o.Arg], i)
		case o.Outcome == jepsen.Unknown || o.Outcome == jepsen.OK && o.ModifiedIndex == 0:
			byKey[o.Key] = append(byKey[o.Key], i)
		}
	}
	for _, list := range byKey {
		// Sort the most specific kinds first, so that an event that matches a plain delete does not consume a recursive
		// delete that another event needs.
		slices.SortStableFunc(list, func(a, b int) int {
			return cmp.Or(generality[h[a].Op]-generality[h[b].Op], cmp.Compare(h[a].Call, h[b].Call))
		})
	}
	return byValue, byKey
}

var generality = map[jepsen.Kind]int{jepsen.RemoveDir: 1, jepsen.RemoveAll: 2}

// matchValue finds the operation that wrote the event's value. earlier is the index of a previous event with the same
// value, or 0.
func (m *causes) matchValue(r *jepsen.Run, g *loggedEvent, ops []int, earlier uint64, c *jepsen.Collector) {
	why := ""
	var request anomaly.Evidence
	for _, i := range ops {
		o := &r.History[i]
		fault := mismatch(o, g.Event)
		switch {
		case m.event[i] != 0:
			earlier = m.event[i]
			request = r.Describe(o)
		case o.Outcome == jepsen.Fail:
			if why == "" {
				request = r.Describe(o)
				why = request.Text + " was definitely rejected, but its value was stored"
			}
		case fault != "":
			request = r.Describe(o)
			why = request.Text + " requested a different change: " + fault
		case g.At < o.Call:
			m.pair(i, g.Index)
			c.Add(anomaly.PhantomWrite, g.Key, g.At, "event %d (%s) was applied by %s at %s, before %s was called",
				g.Index, g, g.Member, jepsen.Seconds(g.At), r.Describe(o))
			return
		default:
			m.pair(i, g.Index)
			return
		}
	}
	switch {
	case earlier != 0:
		c.Add(anomaly.DuplicateWrite, g.Key, g.At, "value %q was applied twice: by event %d and again by event %d (%s)",
			g.Value, earlier, g.Index, g).Cite(request)
	case why != "":
		c.Add(anomaly.PhantomWrite, g.Key, g.At, "event %d (%s): %s", g.Index, g, why).Cite(request)
	case r.Complete:
		c.Add(anomaly.PhantomWrite, g.Key, g.At, "event %d (%s) has no cause: no client requested it", g.Index, g)
	}
}

// matchSilent looks for the cause of an event without a value.
func (m *causes) matchSilent(r *jepsen.Run, g *loggedEvent, ops []int, c *jepsen.Collector) {
	late := -1
	for _, i := range ops {
		o := &r.History[i]
		if m.event[i] != 0 || mismatch(o, g.Event) != "" || !jepsen.Removes(g.Action) && g.deadlineFor(o.TTL) != g.Deadline {
			continue
		}
		if o.Call <= g.At {
			m.pair(i, g.Index)
			return
		}
		late = i
	}
	switch {
	case late >= 0 && r.Complete:
		c.Add(anomaly.PhantomWrite, g.Key, g.At,
			"event %d (%s) was applied by %s at %s, before %s was called, and no other request can have caused it",
			g.Index, g, g.Member, jepsen.Seconds(g.At), r.Describe(&r.History[late]))
	case r.Complete:
		c.Add(anomaly.PhantomWrite, g.Key, g.At,
			"event %d (%s) has no cause: every matching request produced another event or was rejected",
			g.Index, g)
	}
}

// inOrderName returns the name of the key that a POST creates at an index.
func inOrderName(index uint64) string { return fmt.Sprintf("%020d", index) }

func uintString(n uint64) string { return strconv.FormatUint(n, 10) }
