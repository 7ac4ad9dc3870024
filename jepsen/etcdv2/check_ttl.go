package etcdv2

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// expiryTolerance is the fixed tolerance for late expiry. It covers commit latency and batches of keys too large for
// one expiry command.
const expiryTolerance = 1500 * time.Millisecond

// checkTTL checks key lifetimes against true time, assuming a clock drift of at most Rho. A key must
// live for at least TTL/(1+Rho) after the call that set its TTL. It must expire within TTL/(1-Rho)
// plus one tick, the commit latency, and the time spent changing clock sessions. Wall clocks are
// irrelevant.
//
// The deadline is extended by every clock stall, by the time after the deadline for which a member was starved, and by
// every interval of more than two ticks without a commit. Such an interval can also be caused by a leader that fails to
// expire keys, however. During the quiet period, a quorum read therefore ends the interval, because a leader that can
// confirm a read can also commit. After the settling time, intervals without commits no longer extend the deadline,
// unless the cluster never recovers, which checkService reports.
func checkTTL(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "ttl"}
	if len(r.Commits) == 0 {
		return c.Result()
	}
	l := newEventLog(r, nil)
	t := &ttlCheck{run: r, log: l, causes: findCauses(r, l, nil), c: c}
	t.findReads()
	t.stalls()
	t.checkClock()
	t.checkLifetimes()
	t.checkReportedTTLs()
	return c.Result()
}

type ttlCheck struct {
	run    *jepsen.Run
	log    *eventLog
	causes *causes
	c      *jepsen.Collector
	// grants holds the intervals that justify late expiry, sorted by time.
	grants []grant
	// reads holds the sorted times at which a quorum read proved that the cluster could commit.
	reads []int64
	end   int64
}

type grant struct{ from, to, worth int64 }

// stalls collects the intervals without commits, and the changes of leader or clock session.
func (t *ttlCheck) stalls() {
	entries := slices.Clone(t.log.entries)
	slices.SortStableFunc(entries, func(a, b *jepsen.Commit) int { return cmp.Compare(a.At, b.At) })
	tick := int64(t.run.Tick)
	for i := 1; i < len(entries); i++ {
		a, b := entries[i-1], entries[i]
		switch {
		case a.Session != b.Session || t.electedBetween(a.At, b.At): // a new leader may commit entries of the old session
			// The clock stopped when the last entry of the old session was proposed, not when it was applied.
			t.grants = append(t.grants, grant{from: a.At, to: b.At, worth: b.At - a.At + tick + int64(t.run.CommitLatency)})
		default:
			t.silence(a.At, b.At)
		}
	}
	t.end = t.run.End
	if len(entries) > 0 {
		last := entries[len(entries)-1].At
		if t.end == 0 {
			t.end = last
		}
		t.silence(last, t.end)
	}
}

// electedBetween reports whether a member became the leader between from and to.
func (t *ttlCheck) electedBetween(from, to int64) bool {
	return slices.ContainsFunc(t.run.Roles, func(r jepsen.Role) bool { return r.State == "leader" && from < r.At && r.At < to })
}

// silence adds an allowance for late expiry for the interval between from and to, in which nothing was committed.
func (t *ttlCheck) silence(from, to int64) {
	if settled := t.run.QuietAt + int64(jepsen.SettleTime); len(t.reads) > 0 && t.reads[len(t.reads)-1] >= settled {
		to = min(to, settled)
	}
	tick := int64(t.run.Tick)
	i, _ := slices.BinarySearch(t.reads, from)
	for ; from < to; i++ {
		next := to
		if i < len(t.reads) {
			next = min(to, t.reads[i])
		}
		if next-from > 2*tick {
			t.grants = append(t.grants, grant{from: from, to: next, worth: next - from})
		}
		from = next
	}
}

// findReads collects the return times of fast quorum reads in the quiet period. Before that period, a disk fault could
// allow a leader to confirm reads but not to commit.
func (t *ttlCheck) findReads() {
	for i := range t.run.History {
		o := &t.run.History[i]
		if (o.Op == jepsen.Read || o.Op == jepsen.List || o.Op == jepsen.Save) && o.Outcome == jepsen.OK && t.run.QuietAt > 0 &&
			o.Call >= t.run.QuietAt && o.Return-o.Call <= int64(t.run.Tick) {
			t.reads = append(t.reads, o.Return)
		}
	}
	slices.Sort(t.reads)
}

// granted returns the total allowance for late expiry between from and to.
func (t *ttlCheck) granted(from, to int64) (sum int64) {
	i, _ := slices.BinarySearchFunc(t.grants, from, func(g grant, at int64) int { return cmp.Compare(g.to, at) })
	for ; i < len(t.grants) && t.grants[i].from < to; i++ {
		sum += t.grants[i].worth
	}
	return sum
}

// stalled returns the total duration of the clock stalls that overlap [from, to]. Any of the stalled clocks may have
// been the leader's.
func (t *ttlCheck) stalled(from, to int64) (sum int64) {
	for _, s := range t.run.Stalls {
		if s.From < to && s.To > from {
			sum += s.To - s.From
		}
	}
	return sum
}

// starved returns the time between from and to for which at least one member was short of CPU time.
func (t *ttlCheck) starved(from, to int64) (sum int64) {
	for _, s := range t.run.Starvations {
		sum += max(0, min(s.To, to)-max(s.From, from))
		from = max(from, s.To) // the intervals are sorted by their start, and may overlap
	}
	return sum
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

// checkLifetimes tracks each key with a TTL until it is removed or overwritten.
func (t *ttlCheck) checkLifetimes() {
	v := newLifetimes(t.log)
	for g := range t.log.known {
		t.follow(v, g)
		v.passed(g.Index)
	}
	if t.log.gap != 0 {
		return
	}
	for _, key := range sortedBelow(v.open, "/") {
		t.checkEnd(v.open[key], nil, t.end)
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
	if set := v.open[g.Key]; set != nil {
		t.checkEnd(set, g, g.At)
		delete(v.open, g.Key)
	}
	if jepsen.Removes(g.Action) && g.Dir {
		for _, key := range sortedBelow(v.open, g.Key) {
			t.checkEnd(v.open[key], nil, g.At)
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

// checkEnd checks that a key expired neither early nor late. end is the event that removed or overwrote the key, or nil
// if an ancestor directory was removed or the run ended.
func (t *ttlCheck) checkEnd(set, end *loggedEvent, at int64) {
	ttl := float64(set.Deadline - set.nowAt())
	o := t.causes.cause(t.run, set.Index)
	if end != nil && end.Action == jepsen.ActionExpire && o != nil {
		t.c.Operations++
		if minimum := int64(ttl / (1 + t.run.Rho)); end.At-o.Call < minimum {
			t.c.Add(anomaly.PrematureExpiry, set.Key, end.At, "%s expired early, %v after %s requested a TTL of %v",
				set.Key, jepsen.Duration(end.At-o.Call), t.run.Describe(o), jepsen.Duration(int64(ttl))).Cite(end)
			return
		}
	}
	due := set.At + int64(ttl/(1-min(t.run.Rho, 0.9))) + int64(t.run.Tick) + t.stalled(set.At, at) +
		int64(expiryTolerance+t.run.CommitLatency)
	due += t.starved(set.At+int64(ttl), at)
	if at <= due {
		return
	}
	if granted := t.granted(set.At, at); at > due+granted {
		how := "still existed when the run ended"
		switch {
		case end != nil && end.Action == jepsen.ActionExpire:
			how = "expired"
		case end != nil:
			how = "existed until event " + uintString(end.Index) + " (" + end.Event.String() + ")"
		case at != t.end:
			how = "existed until its directory was removed"
		}
		t.c.Add(anomaly.LateExpiry, set.Key, at,
			"%s expired late: event %d (%s) set a TTL of %v; the key %s at %s, but should have expired by %s (including %v for stalls and leader changes)",
			set.Key, set.Index, set, jepsen.Duration(int64(ttl)), how, jepsen.Seconds(at),
			jepsen.Seconds(due+granted), jepsen.Duration(granted))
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
			t.checkEnd(set, nil, g.At)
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
