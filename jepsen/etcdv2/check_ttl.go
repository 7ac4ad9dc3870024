package etcdv2

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// checkTTL checks key lifetimes against true time, assuming a clock drift of at most Rho. A key must live for at least
// TTL/(1+Rho) after the call that set its TTL. Wall clocks are irrelevant.
//
// Faults can delay an expiration for any time, but keys must expire in the order of their deadlines. Once
// [FinalReader.AwaitExpiration] has succeeded, all keys with earlier deadlines must therefore be gone.
func checkTTL(r *jepsen.Run, _ jepsen.Limits) jepsen.Result { return checkLifetimes(r, true) }

// checkLifetimes implements checkTTL. It checks the order of expirations only if the log has the exact deadlines.
func checkLifetimes(r *jepsen.Run, exactDeadlines bool) jepsen.Result {
	c := &jepsen.Collector{Checker: "ttl"}
	if len(r.Commits) == 0 {
		return c.Result()
	}
	l := newEventLog(r, nil)
	t := &ttlCheck{run: r, log: l, causes: findCauses(r, l, nil), c: c, exactDeadlines: exactDeadlines}
	t.checkClock()
	t.followKeys()
	t.checkReportedTTLs()
	return c.Result()
}

type ttlCheck struct {
	run    *jepsen.Run
	log    *eventLog
	causes *causes
	c      *jepsen.Collector

	exactDeadlines bool
}

// checkClock checks that cluster time does not run faster than true time, allowing for drift. Cluster time starts at 0,
// or at the time of a restored archive, and advances only by the leader's monotonic clock.
func (t *ttlCheck) checkClock() {
	from := int64(0)
	at := int64(0)
	for _, k := range t.log.entries {
		if k.SwapsTime() {
			from, at = k.Now, k.At
		}
		if bound := from + int64(float64(k.At-at)*(1+t.run.Rho)) + int64(time.Millisecond); k.Now > bound {
			t.c.Add(anomaly.ClockJump, "", k.At,
				"on %s, cluster time advanced by %v in only %v of real time, which exceeds the allowed clock drift of %.3g%%",
				k.Member, jepsen.Duration(k.Now-from), jepsen.Duration(k.At-at), 100*t.run.Rho).Cite(k)
			return
		}
	}
}

// followKeys tracks each key with a TTL until it is removed or overwritten.
func (t *ttlCheck) followKeys() {
	v := newLifetimes(t.log)
	for g := range t.log.known {
		t.follow(v, g)
		v.passed(g.Index)
	}
}

func (t *ttlCheck) follow(v *lifetimes, g *loggedEvent) {
	switch g.Action {
	case jepsen.ActionInternal:
		return
	case jepsen.ActionRestore:
		t.restore(v, g)
		return
	}
	if set := v.open[g.Key]; set != nil && g.Action == jepsen.ActionExpire {
		t.checkExpiration(v, set, g)
	}
	delete(v.open, g.Key)
	if jepsen.Removes(g.Action) && g.Dir {
		for _, key := range sortedBelow(v.open, g.Key) {
			delete(v.open, key)
		}
	}
	if jepsen.Removes(g.Action) {
		return
	}
	t.checkDeadline(g)
	if g.Deadline != 0 {
		v.open[g.Key] = g
	}
}

func sortedBelow(open map[string]*loggedEvent, dir string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(open)), func(key string) bool { return !below(key, dir) })
}

// checkDeadline checks that the deadline set by g matches the TTL that the client requested.
func (t *ttlCheck) checkDeadline(g *loggedEvent) {
	o := t.causes.cause(t.run, g.Index)
	if o == nil {
		return
	}
	if o.TTL != 0 {
		t.c.Operations++
	}
	if want := g.deadlineFor(o.TTL); g.Deadline != want {
		t.c.Add(anomaly.WrongTTL, g.Key, g.At,
			"%s requested a TTL of %d s, but event %d, applied by %s at %s and cluster time %s, set its deadline to cluster time %s",
			t.run.Describe(o), o.TTL, g.Index, g.Member, jepsen.Seconds(g.At), jepsen.Seconds(g.nowAt()),
			jepsen.Seconds(g.Deadline)).Cite(g)
	}
}

// checkExpiration checks that the key that set wrote did not expire early, or before another key with an earlier deadline.
func (t *ttlCheck) checkExpiration(v *lifetimes, set, end *loggedEvent) {
	t.c.Operations++
	ttl := set.Deadline - set.nowAt()
	if o := t.causes.cause(t.run, set.Index); o != nil {
		lived := end.At - o.Call
		for _, s := range t.run.OverdueSyncs {
			lived -= max(min(s.To, end.At)-max(s.From, o.Call), 0)
		}
		if lived < int64(float64(ttl)/(1+t.run.Rho)) {
			f := t.c.Add(anomaly.PrematureExpiry, set.Key, end.At, "%s expired early, %v after %s requested a TTL of %v",
				set.Key, jepsen.Duration(end.At-o.Call), t.run.Describe(o), jepsen.Duration(ttl))
			f.Cite(end)
			if overdue := end.At - o.Call - lived; f != nil && overdue > 0 {
				f.Detail += fmt.Sprintf("; the leader's sync was overdue for %v of that time", jepsen.Duration(overdue))
			}
		}
	}
	if !t.exactDeadlines {
		return
	}
	for _, key := range sortedBelow(v.open, "/") {
		if other := v.open[key]; other.Deadline < set.Deadline {
			t.c.Add(anomaly.LateExpiry, key, end.At, "%s still existed when %s expired, although its deadline was %v earlier",
				key, set.Key, jepsen.Duration(set.Deadline-other.Deadline)).Cite(other, end)
		}
	}
}

// checkReportedTTLs compares the ttl field of each response with the requested TTL.
func (t *ttlCheck) checkReportedTTLs() {
	for i := range t.run.History {
		o := &t.run.History[i]
		if o.Outcome != jepsen.OK || o.Op.Saves() || o.Op == jepsen.Head || hasVariant(o, noValueOnSuccess) {
			// The order checker verifies the deadlines in saved snapshots.
			continue
		}
		if !o.Dir && o.Op != jepsen.MakeDir && o.Op != jepsen.SetDir {
			t.shown(o, cmp.Or(o.Node, o.Key), o.ModifiedIndex, o.TTLLeft)
		}
		for j := range o.Nodes {
			if n := &o.Nodes[j]; !n.Dir {
				t.shown(o, n.Key, n.ModifiedIndex, n.TTLLeft)
			}
		}
	}
}

func (t *ttlCheck) shown(o *jepsen.Operation, key string, index uint64, left int64) {
	g := t.log.at(index)
	if g == nil || g.Key != key || jepsen.Removes(g.Action) {
		return
	}
	requested := int64(0)
	if g.Deadline != 0 {
		requested = jepsen.CeilSeconds(g.Deadline - g.nowAt())
	}
	if left > requested {
		t.c.Add(anomaly.WrongTTL, key, o.Return,
			"%s returned a TTL of %d s for %s, but the last write (event %d) set %d s",
			t.run.Describe(o), left, key, index, requested)
	}
	if minimum := t.minRemaining(o, g); left*int64(time.Second) < minimum {
		t.c.Add(anomaly.WrongTTL, key, o.Return,
			"%s returned a TTL of %d s for %s (0 if none), but the last write (event %d) set %d s, of which at least %s remain",
			t.run.Describe(o), left, key, index, requested, jepsen.Seconds(minimum))
	}
}

// minRemaining returns a lower bound on the TTL, set by g, that remained when o returned. The result may be zero or
// negative. Cluster time cannot advance faster than true time plus the maximum drift, and a member adds up to one tick
// when it responds.
func (t *ttlCheck) minRemaining(o *jepsen.Operation, g *loggedEvent) int64 {
	if g.Deadline == 0 {
		return 0
	}
	if !o.Op.Reads() { // the response to a write reflects the state at the time of the write
		return g.Deadline - g.nowAt()
	}
	request := t.causes.cause(t.run, g.Index)
	if request == nil {
		return 0
	}
	gone := float64(o.Return-request.Call) * (1 + t.run.Rho)
	return g.Deadline - g.nowAt() - int64(gone) - int64(t.run.Tick)
}

// lifetimes tracks the keys that have a TTL while the log is replayed.
type lifetimes struct {
	open map[string]*loggedEvent // the event that set each key's current deadline
	// archives holds a copy of open for each store index that is restored later.
	archives map[uint64]map[string]*loggedEvent
}

func newLifetimes(l *eventLog) *lifetimes {
	v := &lifetimes{open: map[string]*loggedEvent{}, archives: map[uint64]map[string]*loggedEvent{}}
	for i := range l.restores {
		v.archives[l.restores[i].Archive] = nil
	}
	return v
}

// passed must be called after each event. It saves a copy of open if the index is restored later.
func (v *lifetimes) passed(index uint64) {
	if _, later := v.archives[index]; later {
		v.archives[index] = maps.Clone(v.open)
	}
}

// restore ends the lifetimes of the keys that a restore replaces. Keys from the archive start a new lifetime with their
// remaining TTL, unless a table restore skips them or finds them unchanged.
func (t *ttlCheck) restore(v *lifetimes, g *loggedEvent) {
	archive := v.archives[g.Archive]
	if skipsTTLs(g.Event) {
		archive = nil
	}
	for _, key := range sortedBelow(v.open, "/") {
		set := v.open[key]
		saved := archive[key]
		unchanged := g.Table != "" && saved != nil && saved.Dir == set.Dir && saved.Value == set.Value
		if replaces(g.Event, key, set.Dir) && !unchanged {
			delete(v.open, key)
		}
	}
	for _, key := range sortedBelow(archive, "/") {
		set := *archive[key].Event
		if !replaces(g.Event, key, set.Dir) || v.open[key] != nil {
			continue
		}
		set.Index = g.Index
		set.Now = g.Event.Now
		set.Deadline = deadlineFrom(g.Event, set.Deadline, g.nowAt())
		v.open[key] = &loggedEvent{Event: &set, Commit: g.Commit}
	}
}
