package etcdv2

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// watchSlack is the maximum delay in delivering an event over a healthy link. A link is considered unhealthy if no
// response arrives for watchIdleTime. Both are in nanoseconds.
const (
	watchSlack    = 500e6
	watchIdleTime = 250e6
)

// checkWatch compares every long poll and stream with the committed log. A watch must receive exactly the matching
// events, in order, without duplicates or gaps, once its member has applied them. It must fail with code 401 if and
// only if its start index is no longer in the member's event ring.
func checkWatch(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "watch"}
	if len(r.Commits) == 0 {
		return c.Result()
	}
	w := &watchCheck{run: r, log: newEventLog(r, nil), c: c, members: newMemberTimes(r)}
	for i := range r.History {
		o := &r.History[i]
		if o.Op == jepsen.Watch || o.Op == jepsen.Stream {
			w.check(o)
		}
	}
	return c.Result()
}

type watchCheck struct {
	run     *jepsen.Run
	log     *eventLog
	c       *jepsen.Collector
	members map[string]*memberTimes
}

// hiddenBelow reports whether any element of path below dir begins with "_".
func hiddenBelow(path, dir string) bool {
	return strings.Contains(path[len(strings.TrimSuffix(dir, "/")):], "/_")
}

// first returns the first event at or after index from that matches the watch, or nil. A restore is treated as matching
// the watches that it terminates, although clients never receive it.
func (w *watchCheck) first(o *jepsen.Operation, from uint64) *loggedEvent {
	for i, _ := w.log.position(from); i < len(w.log.events); i++ {
		switch g := &w.log.events[i]; {
		case interrupts(g.Event, o.Key):
			return g
		case g.Action == jepsen.ActionInternal || g.Refresh || g.Key == "" || g.Key == "/":
		case g.Key == o.Key, o.Recursive && below(g.Key, o.Key) && !hiddenBelow(g.Key, o.Key),
			g.Dir && jepsen.Removes(g.Action) && below(o.Key, g.Key):
			return g
		}
	}
	return nil
}

func (w *watchCheck) check(o *jepsen.Operation) {
	t := w.members[w.run.MemberName(o.Member)]
	if o.ErrorCode == jepsen.CodeEventCleared || o.EtcdIndex != 0 {
		w.c.Operations++
		w.checkCleared(o, t)
	}
	if o.ErrorCode == jepsen.CodeEventCleared || o.EtcdIndex == 0 && o.WaitIndex == 0 {
		return // the start index is unknown
	}
	if g := w.log.at(o.EtcdIndex); g != nil && g.At > o.Return {
		w.c.Add(anomaly.DirtyRead, o.Key, o.Return,
			"%s started at index %d before any member had applied it; %s applied it first, at %s",
			w.run.Describe(o), o.EtcdIndex, g.Member, jepsen.Seconds(g.At)).Cite(g)
	}
	from := o.WaitIndex
	if from == 0 {
		from = o.EtcdIndex + 1
	}
	if w.log.gap != 0 && from+uint64(len(o.Events)) >= w.log.gap {
		return
	}
	if o.Op == jepsen.Watch && len(o.Events) > 1 {
		w.c.Add(anomaly.InvalidResponse, o.Key, o.Return, "%s is a single long poll, but returned %d events",
			w.run.Describe(o), len(o.Events))
		return
	}
	for i := range o.Events {
		if !w.checkEvent(o, i, from) {
			return
		}
		from = o.Events[i].Index + 1
	}
	if o.Op == jepsen.Stream || len(o.Events) == 0 {
		w.checkSilence(o, t, from)
	}
	w.checkBreak(o)
}

// checkBreak reports a watch whose connection closed mid-response although neither the network nor the member had a
// fault. Clients retry, but a member that aborts every watch is unusable. The check is skipped with small limits, where
// even a prompt reader can fall behind.
func (w *watchCheck) checkBreak(o *jepsen.Operation) {
	if !w.run.SmallLimits && o.Error != "" && o.EtcdIndex != 0 && o.ErrorCode == 0 && !o.GaveUp && !o.KeptConn &&
		o.Behavior == "" && !outageDuring(w.run, o) {
		w.c.Add(anomaly.CanceledWatch, o.Key, o.Return, "%s was terminated without a reason: %s",
			w.run.Describe(o), o.Error)
	}
}

// checkEvent reports whether event i of the watch is the first matching event at or after index from, and records a
// finding if not.
func (w *watchCheck) checkEvent(o *jepsen.Operation, i int, from uint64) bool {
	shown := &o.Events[i]
	when := eventAt(o, i)
	want := w.first(o, from)
	switch {
	case i > 0 && shown.Index < from:
		w.c.Add(anomaly.DuplicateEvent, o.Key, when, "%s received event %d after it had already received event %d",
			w.run.Describe(o), shown.Index, o.Events[i-1].Index).Cite(w.delivery(o, i-1), w.delivery(o, i))
	case shown.Index < from:
		w.c.Add(anomaly.DuplicateEvent, o.Key, when, "%s received event %d, although it starts at index %d",
			w.run.Describe(o), shown.Index, from).Cite(w.delivery(o, i))
	case want == nil || shown.Index < want.Index:
		w.c.Add(anomaly.WrongEvent, o.Key, when,
			"%s received event %d (%s) at %s, but the log has no matching event at that index",
			w.run.Describe(o), shown.Index, shown, jepsen.Seconds(when)).Cite(w.delivery(o, i))
	case shown.Index != want.Index:
		w.c.Add(anomaly.MissedEvent, o.Key, when, "%s skipped event %d (%s): the next event that it received was %d",
			w.run.Describe(o), want.Index, want, shown.Index).Cite(w.delivery(o, i))
	case *shown != visible(*want.Event):
		w.c.Add(anomaly.WrongEvent, o.Key, when,
			"%s received event %d as: %s (created at %d, TTL %d s, %+v); the log contains: %s (created at %d, TTL %d s, %+v)",
			w.run.Describe(o), shown.Index, shown, shown.CreatedIndex, shown.TTLLeft, shown.Details, want,
			want.CreatedIndex, want.TTLLeft, want.Details)
	case want.At > when:
		w.c.Add(anomaly.DirtyRead, o.Key, when,
			"%s received event %d (%s) at %s, before any member had applied it; %s applied it first, at %s",
			w.run.Describe(o), shown.Index, shown, jepsen.Seconds(when), want.Member, jepsen.Seconds(want.At))
	default:
		return true
	}
	return false
}

// checkCleared checks that a watch fails with code 401 if and only if its start index is no longer in the event ring,
// or its next event is the restore of its table.
func (w *watchCheck) checkCleared(o *jepsen.Operation, t *memberTimes) {
	cleared := o.ErrorCode == jepsen.CodeEventCleared
	if cleared && o.WaitIndex == 0 {
		w.c.Add(anomaly.CanceledWatch, o.Key, o.Return, "%s did not request past events, but was rejected with code 401",
			w.run.Describe(o))
		return
	}
	if w.run.Ring == 0 || o.WaitIndex == 0 || o.GaveUp { // a client that gave up may have read only the headers
		return
	}
	next := w.first(o, o.WaitIndex)
	start := func(index uint64) uint64 {
		oldest := w.log.ringStart(w.run, index)
		if o.WaitIndex >= oldest && next != nil && next.Action == jepsen.ActionRestore && next.Index <= index {
			return next.Index + 1
		}
		return oldest
	}
	if o.EtcdIndex != 0 && cleared != (o.WaitIndex < start(o.EtcdIndex)) {
		w.c.Add(anomaly.WrongHistory, o.Key, o.Return,
			"%s requested index %d at index %d, where the history of %d events starts at %d; rejected with code 401: %v",
			w.run.Describe(o), o.WaitIndex, o.EtcdIndex, w.run.Ring, start(o.EtcdIndex), cleared)
		return
	}
	if cleared && o.EtcdIndex != 0 && o.PrevModified != start(o.EtcdIndex) {
		w.c.Add(anomaly.WrongHistory, o.Key, o.Return,
			"%s got an error stating that the history starts at index %d; at index %d, it starts at %d",
			w.run.Describe(o), o.PrevModified, o.EtcdIndex, start(o.EtcdIndex))
		return
	}
	if t == nil {
		return
	}
	minimum, _, known := t.indices(o.Call, o.Return)
	// A lagging member may have forwarded the request to another member.
	maximum := uint64(0)
	for _, m := range w.members {
		_, its, _ := m.indices(o.Call, o.Return)
		maximum = max(maximum, its)
	}
	switch {
	case cleared && o.WaitIndex >= start(maximum):
		w.c.Add(anomaly.CanceledWatch, o.Key, o.Return,
			"%s requested index %d and was rejected with code 401, but no member had passed index %d, where the history of %d events starts at %d",
			w.run.Describe(o), o.WaitIndex, maximum, w.run.Ring, start(maximum))
	case known && !cleared && o.WaitIndex < start(minimum):
		w.c.Add(anomaly.MissedEvent, o.Key, o.Return,
			"%s requested index %d and was not rejected, although %s had already reached index %d, where the history of %d events starts at %d",
			w.run.Describe(o), o.WaitIndex, w.run.MemberName(o.Member), minimum, w.run.Ring, start(minimum))
	}
}

// checkSilence reports an event that a watch missed, provided that the member applied the event, kept running, restored
// no snapshot, and later served another request over the same link.
func (w *watchCheck) checkSilence(o *jepsen.Operation, t *memberTimes, from uint64) {
	want := w.first(o, from)
	// A reported error is acceptable, because the client can retry the watch.
	if want == nil || t == nil || o.EtcdIndex == 0 || o.Outcome != jepsen.OK || o.Error != "" || !t.undisturbed(o.Call, o.Return) {
		return
	}
	applied, ok := t.reached(want.Index, o.Call, o.Return)
	if !ok || w.fellBehind(o, t, from) {
		return
	}
	due := applied
	if n := len(o.EventsAt); n > 0 { // the client may have been slow to read the previous event
		due = max(due, o.EventsAt[n-1])
	}
	// In the simulator, a goroutine that is delayed waits for a stopped clock, while the others keep serving requests.
	for _, stall := range w.run.Stalls {
		if stall.Member == w.run.MemberName(o.Member) && stall.From <= due+watchSlack {
			due = max(due, stall.To)
		}
	}
	witness := t.witness(due)
	if witness == nil || !t.reachable(due, witness.Return+watchSlack, o.Return) {
		return
	}
	// A member applies entries in batches, so a permission change that closely follows the event can prevent its delivery.
	lastEntry := max(want.LogIndex, lastUntil(t.commits, applied+watchSlack).LogIndex)
	slow := readsLate(o) || o.Behavior == jepsen.SendsInPieces
	if slow && (want.Action == jepsen.ActionRestore || w.lostPermission(o, lastEntry)) {
		return // a slow client may not yet have noticed that its watch was terminated
	}
	w.c.Add(anomaly.MissedEvent, o.Key, o.Return,
		"%s ended without event %d (%s), which the same member had applied at %s; the member kept running and served %s in the meantime",
		w.run.Describe(o), want.Index, want, jepsen.Seconds(applied), w.run.Describe(witness))
}

// lostPermission reports whether a permission change up to a log index may have terminated a watch. Enabling
// authentication terminates earlier watches, because their passwords were never verified.
func (w *watchCheck) lostPermission(o *jepsen.Operation, logIndex uint64) bool {
	list := newPermissionLog(w.run, nil).between(o.RaftIndex, logIndex)
	return slices.ContainsFunc(list, func(s accessState) bool {
		// A watch with a trailing slash is also terminated if it retains access only to the directory's contents.
		return s.denies(o) ||
			s.Is.Enabled &&
				(!list[0].Is.Enabled || s.model.PasswordOf(o.User) != list[0].model.PasswordOf(o.User) ||
					hasVariant(o, trailingSlash) && len(list) > 1)
	})
}

// fellBehind reports whether a watch may have been terminated because its client read so slowly that the event at index
// from was evicted from the event ring.
func (w *watchCheck) fellBehind(o *jepsen.Operation, t *memberTimes, from uint64) bool {
	_, maximum, _ := t.indices(o.Call, o.Return)
	// A few long values can exceed the size limit of the ring before any client has read them.
	return readsLate(o) && w.run.Ring > 0 && maximum >= from+uint64(w.run.Ring) || from < w.log.ringStartBySize(w.run, maximum)
}

// memberTimes is the timeline of one member.
type memberTimes struct {
	commits   []*jepsen.Commit
	breaks    []int64             // times of process starts and snapshot restores
	served    []*jepsen.Operation // successful requests other than watches
	responses []int64             // the return times of served, in order
}

func newMemberTimes(r *jepsen.Run) map[string]*memberTimes {
	all := map[string]*memberTimes{}
	get := func(name string) *memberTimes {
		if all[name] == nil {
			all[name] = &memberTimes{}
		}
		return all[name]
	}
	begun := map[jepsen.Incarnation]bool{}
	note := func(p jepsen.Incarnation, at int64, restored bool) {
		if t := get(p.Member); !begun[p] || restored {
			begun[p] = true
			t.breaks = append(t.breaks, at)
		}
	}
	for _, o := range r.Roles {
		note(jepsen.Incarnation{Member: o.Member, Life: o.Life}, o.At, false)
	}
	for i := range r.Commits {
		k := &r.Commits[i]
		get(k.Member).commits = append(get(k.Member).commits, k)
		note(jepsen.Incarnation{Member: k.Member, Life: k.Life}, k.At, k.Restored)
	}
	for i := range r.History {
		if o := &r.History[i]; o.Outcome == jepsen.OK && o.Op != jepsen.Watch && o.Op != jepsen.Stream {
			t := get(r.MemberName(o.Member))
			t.served = append(t.served, o)
			t.responses = append(t.responses, o.Return)
		}
	}
	for _, t := range all {
		t.sort()
	}
	return all
}

func (t *memberTimes) sort() {
	slices.SortStableFunc(t.commits, func(a, b *jepsen.Commit) int { return cmp.Compare(a.At, b.At) })
	slices.Sort(t.breaks)
	slices.Sort(t.responses)
}

// witness returns the earliest operation to return among those called at or after from, or nil.
func (t *memberTimes) witness(from int64) (first *jepsen.Operation) {
	for _, o := range t.served {
		if o.Call >= from && (first == nil || o.Return < first.Return) {
			first = o
		}
	}
	return first
}

// reachable reports whether a message sent at time sent must have arrived by end, given that it would arrive by due on
// a healthy link. Gaps between responses count as interruptions. TCP backs off exponentially (RFC 6298, section 5.5),
// so each interruption can delay delivery by its own length after it ends.
func (t *memberTimes) reachable(sent, due, end int64) bool {
	i, _ := slices.BinarySearch(t.responses, sent)
	last := int64(0)
	if i > 0 {
		last = t.responses[i-1]
	}
	for ; last < due && due <= end; i++ {
		next := end
		if i < len(t.responses) {
			next = min(end, t.responses[i])
		}
		if next-last > watchIdleTime {
			due = max(due, next+next-last+watchSlack)
		}
		last = next
		if next == end {
			break
		}
	}
	return due <= end
}

// undisturbed reports whether the member neither restarted nor restored a snapshot between from and to.
func (t *memberTimes) undisturbed(from, to int64) bool {
	i := sort.Search(len(t.breaks), func(i int) bool { return t.breaks[i] >= from })
	return i == len(t.breaks) || t.breaks[i] > to
}

// indices returns the member's minimum and maximum store index between from and to. The minimum is known only if the
// member applied an entry before from.
func (t *memberTimes) indices(from, to int64) (minimum, maximum uint64, known bool) {
	i := sort.Search(len(t.commits), func(i int) bool { return t.commits[i].At >= from })
	if i > 0 {
		minimum = t.commits[i-1].StoreIndex
		maximum = t.commits[i-1].StoreIndex
		known = true
	}
	for ; i < len(t.commits) && t.commits[i].At <= to; i++ {
		minimum = min(minimum, t.commits[i].StoreIndex)
		maximum = max(maximum, t.commits[i].StoreIndex)
	}
	return minimum, maximum, known
}

// reached returns the earliest time in [from, to] at which the member had applied a store index, or false if there is
// none.
func (t *memberTimes) reached(index uint64, from, to int64) (int64, bool) {
	i := sort.Search(len(t.commits), func(i int) bool { return t.commits[i].At >= from })
	if i > 0 && t.commits[i-1].StoreIndex >= index {
		return from, true
	}
	for ; i < len(t.commits) && t.commits[i].At <= to; i++ {
		if t.commits[i].StoreIndex >= index {
			return t.commits[i].At, true
		}
	}
	return 0, false
}

// eventAt returns the arrival time of event i of a watch.
func eventAt(o *jepsen.Operation, i int) int64 {
	if i < len(o.EventsAt) {
		return o.EventsAt[i]
	}
	return o.Return
}

func readsLate(o *jepsen.Operation) bool {
	return o.Behavior == jepsen.Pauses || o.Behavior == jepsen.ReadsSlowly
}

// visible returns the event without the fields that watchers cannot see.
func visible(e jepsen.Event) jepsen.Event {
	e.Refresh = false
	e.Deadline = 0
	e.Offset = 0
	e.Now = 0
	e.Archive = 0
	e.ArchiveNow = 0
	e.Table = ""
	e.Overwrite = false
	e.IncludeLeased = false
	e.ReplacesNodes = false
	return e
}

// delivery returns the arrival of event i of a watch as evidence.
func (w *watchCheck) delivery(o *jepsen.Operation, i int) anomaly.Evidence {
	e := &o.Events[i]
	return anomaly.Event(w.run.MemberName(o.Member), eventAt(o, i), "The watch receives event %d: %s", e.Index, e)
}
