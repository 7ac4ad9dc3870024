package jepsen

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"
)

// checkOrder checks the order defined by X-Etcd-Index against the responses, a simple model of the
// store, and real time. Because the order is given, no search is needed: the check runs in
// O(n log n) time and also covers directories and TTLs.
//
//   - All members agree on the event at each store index, and no event is missing.
//   - Every acknowledged write matches the event at its index, and every event has exactly one cause.
//     A rejected request has no effect. No request takes effect twice, or before it was sent.
//   - Each event is valid in the preceding state of the model.
//   - Every read, listing and rejection matches the model at its index. The Raft index of a read
//     corresponds to that store index.
//   - An operation that starts after another has returned never has a lower index.
//
// It follows that no acknowledged write is lost, that locks are exclusive, and that fencing tokens increase.
func checkOrder(r *Run, _ Limits) Result {
	c := &collector{checker: "order"}
	l := newEventLog(r, c)
	var m *causes
	if len(r.Commits) > 0 {
		l.findHole(r, c)
		m = findCauses(r, l, c)
		newReplay(r, l, m, c).run()
	}
	checkRealTime(r, m, c)
	return c.result()
}

// findHole reports a finding if no member reported the event for some store index. Every event, even one covered by a
// snapshot, must have been applied by some member.
func (l *eventLog) findHole(r *Run, c *collector) {
	hole := l.gap
	if hole == 0 {
		hole = l.last() + 1
	}
	for i := range r.Commits {
		if k := &r.Commits[i]; k.StoreIndex >= hole {
			c.add("", k.At,
				"store index %d is missing: %s was at index %d at %s (log index %d), but no member reported the event",
				hole, k.Member, k.StoreIndex, sec(k.At), k.LogIndex)
			return
		}
	}
}

// replay applies the log to the model and compares the model with the responses at each index.
type replay struct {
	r       *Run
	log     *eventLog
	causes  *causes
	c       *collector
	tree    *modelTree
	queries []*Operation // sorted by EtcdIndex
	wall    wallClock    // wall clock of the last event
	// newestTerm is the highest term in which any member voted, or 0 if no votes were reported.
	newestTerm uint64
}

func newReplay(r *Run, l *eventLog, m *causes, c *collector) *replay {
	p := &replay{r: r, log: l, causes: m, c: c, tree: l.newTree()}
	for i := range r.Votes {
		p.newestTerm = max(p.newestTerm, r.Votes[i].Term)
	}
	for i := range r.History {
		o := &r.History[i]
		if !o.Op.Reads() && o.Outcome == OK {
			c.operations++
		}
		switch {
		case watches(o.Op) && o.EtcdIndex != 0 && o.ErrorCode == 0:
			p.queries = append(p.queries, o)
		case !revealsState(o):
			if !o.Op.Reads() && o.Outcome == OK && o.ModifiedIndex == 0 && !restoring(o.Op) {
				c.add(o.Key, o.Return, "%s was acknowledged without an index", r.describe(o))
			}
		case o.EtcdIndex == 0 && o.Op == StaleSave && len(o.Nodes)+len(o.Events) == 0:
			// The member has not applied any entry yet.
		case o.EtcdIndex == 0:
			c.add(o.Key, o.Return, "%s received a response without an index", r.describe(o))
		default:
			c.operations++
			p.queries = append(p.queries, o)
		}
	}
	slices.SortStableFunc(p.queries, func(a, b *Operation) int { return cmp.Compare(a.EtcdIndex, b.EtcdIndex) })
	return p
}

// revealsState reports whether a response depends on the state at its index, as a successful read or a state-dependent
// rejection does.
func revealsState(o *Operation) bool {
	read := o.Op.Reads() && o.Op != Manage && o.Op != V3Read
	return !watches(o.Op) &&
		(read && o.Outcome == OK || o.Outcome == Fail && (rejectedByState(o.ErrorCode) || o.OverQuota()))
}

func rejectedByState(code int) bool {
	return slices.Contains([]int{
		codeKeyNotFound, codeTestFailed, codeNotFile, codeNotDir, codeNodeExist, codeRootReadOnly, codeDirNotEmpty,
	}, code)
}

func (p *replay) checkQueries(index uint64) {
	for len(p.queries) > 0 && p.queries[0].EtcdIndex == index {
		p.checkResponse(p.queries[0])
		p.queries = p.queries[1:]
	}
}

func (p *replay) run() {
	p.checkQueries(0)
	for g := range p.log.known {
		p.applyEvent(g)
		if g.Session != p.wall.session {
			p.checkSessionOffset(g)
		}
		p.wall.follow(g, p.c)
		p.applyWithinQuota(g)
		p.checkQueries(g.Index)
	}
	if p.log.gap != 0 {
		return // the state after the missing event is unknown
	}
	for _, o := range p.queries {
		p.c.add(o.Key, o.Return, "%s was served at index %d, which no member reached; the last event is %d",
			p.r.describe(o), o.EtcdIndex, p.log.last())
	}
}

// applyEvent checks that an event is valid in the current state of the model.
func (p *replay) applyEvent(g *loggedEvent) {
	if why := p.tree.violation(g.Event, g.nowAt()); why != "" {
		p.c.add(g.Key, g.At,
			"event %d (%s), first applied by %s at %s (log index %d), is not valid in the preceding state: %s",
			g.Index, g.Event, g.Member, sec(g.At), g.LogIndex, why)
		return
	}
	o := p.causes.cause(p.r, g.Index)
	if o == nil || restoring(o.Op) {
		return
	}
	if want := inOrderName(g.Index); o.Op == InOrder && !strings.HasSuffix(g.Key, "/"+want) {
		p.c.add(g.Key, g.At, "%s created %s at index %d; expected the name %s", p.r.describe(o), g.Key, g.Index, want)
	}
	if code := p.tree.expectedCode(o); code != 0 && o.Outcome == OK {
		p.c.add(g.Key, o.Return,
			"%s was acknowledged at index %d, but at index %d it should have been rejected with code %d",
			p.r.describe(o), g.Index, g.Index-1, code)
	}
}

// checkResponse compares a response with the model at the response's index.
func (p *replay) checkResponse(o *Operation) {
	if g := p.log.at(o.EtcdIndex); g != nil && g.At > o.Return {
		p.c.add(o.Key, o.Return, "%s returned index %d before any member had applied it; %s applied it first, at %s",
			p.r.describe(o), o.EtcdIndex, g.Member, sec(g.At))
		return
	}
	switch {
	case o.Op == Backup:
		p.checkTables(o)
		return
	case watches(o.Op): // checkWatch verifies the events
		p.checkEntry(o)
		return
	}
	want := p.tree.expectedCode(o)
	if want == 0 && o.OverQuota() && p.exceedsQuota(o) {
		return
	}
	got := o.ErrorCode
	if o.Outcome == OK {
		got = 0
		if o.Missing {
			got = codeKeyNotFound
		}
	}
	if got != want {
		p.c.add(o.Key, o.Return, "%s returned %s at index %d; expected %s%s",
			p.r.describe(o), codeName(got), o.EtcdIndex, codeName(want), p.lastEventFor(o))
		return
	}
	if o.Outcome == OK && !o.Missing {
		if o.Op != Head {
			p.checkContent(o)
		}
		p.checkEntry(o)
		if saves(o.Op) {
			p.checkSnapshot(o)
		}
	}
	if at := cmp.Or(o.Node, o.Key); got != 0 && got != codeTestFailed && o.Op != Head && at != p.tree.stop(o.Key) {
		p.c.add(o.Key, o.Return, "%s returned %s for %s; at index %d, that result applies to %s",
			p.r.describe(o), codeName(got), at, o.EtcdIndex, p.tree.stop(o.Key))
		return
	}
	if n := p.tree.get(o.Key); got == codeTestFailed && !reportsMismatch(o, n) {
		p.c.add(o.Key, o.Return,
			"%s reported the current value as %q at index %d; at index %d, the key held %q from index %d%s",
			p.r.describe(o), o.Result, o.PrevModified, o.EtcdIndex, n.value, n.modified, p.lastEventFor(o))
	}
}

// checkEntry checks that the X-Raft-Index and X-Raft-Term of a read are consistent with its store index.
func (p *replay) checkEntry(o *Operation) {
	k := p.log.upTo(o.RaftIndex)
	if k == nil || k.StoreIndex != o.EtcdIndex {
		p.c.add(o.Key, o.Return,
			"%s returned X-Raft-Index %d (0 if missing) with X-Etcd-Index %d, but the store had a different index at that entry",
			p.r.describe(o), o.RaftIndex, o.EtcdIndex)
		return
	}
	if saves(o.Op) {
		return // see checkSnapshot
	}
	if k.LogIndex != o.RaftIndex && !p.r.configuredAt(o.RaftIndex) {
		p.c.add(o.Key, o.Return, "%s returned X-Raft-Index %d, but no member applied that entry",
			p.r.describe(o), o.RaftIndex)
	}
	if why := p.termViolation(o, k); why != "" {
		p.c.add(o.Key, o.Return, "%s returned X-Raft-Term %d, but %s", p.r.describe(o), o.RaftTerm, why)
	}
}

// reportsMismatch reports whether the response to a failed comparison includes the actual value and index for each
// condition that failed.
func reportsMismatch(o *Operation, n *treeNode) bool {
	return (!o.otherValue(n.value) || o.Result == n.value) && (!o.otherIndex(n.modified) || o.PrevModified == n.modified)
}

func codeName(code int) string {
	if code == 0 {
		return "success"
	}
	return fmt.Sprintf("code %d (%s)", code, errorMessages[code])
}

// checkContent compares the node returned by a read, and its descendants, with the model.
func (p *replay) checkContent(o *Operation) {
	n := p.tree.get(o.Key)
	switch {
	case o.Node != "":
		p.c.add(o.Key, o.Return, "%s returned a different node: %s", p.r.describe(o), o.Node)
		return
	case n.dir != o.Dir:
		p.c.add(o.Key, o.Return, "%s returned dir=%v; at index %d, the node had dir=%v",
			p.r.describe(o), o.Dir, o.EtcdIndex, n.dir)
		return
	case o.Result != n.value, o.ModifiedIndex != n.modified, o.CreatedIndex != n.created:
		p.c.add(o.Key, o.Return,
			"%s returned %q from index %d (created at %d); at index %d, the key held %q from index %d (created at %d)%s",
			p.r.describe(o), o.Result, o.ModifiedIndex, o.CreatedIndex, o.EtcdIndex, n.value, n.modified, n.created,
			p.lastEventFor(o))
		return
	}
	k := p.log.upTo(o.RaftIndex)
	if why := p.wall.violation(k, n, o.Expires); why != "" && !saves(o.Op) {
		p.c.add(o.Key, o.Return, "%s returned %s", p.r.describe(o), why)
		return
	}
	if why := p.ttlViolation(o, n, o.TTLLeft); why != "" {
		p.c.add(o.Key, o.Return, "%s returned a TTL of %d s (0 if none); %s%s",
			p.r.describe(o), o.TTLLeft, why, p.lastEventFor(o))
		return
	}
	if n.dir {
		p.checkNodes(o, n)
	}
}

func (p *replay) checkNodes(o *Operation, dir *treeNode) {
	last := ""
	all := saves(o.Op)
	k := p.log.upTo(o.RaftIndex)
	deep := o.Op != Read && o.Op != LocalRead
	for i := range o.Nodes {
		shown := &o.Nodes[i]
		n := p.tree.get(shown.Key)
		switch {
		case n == nil || !below(shown.Key, o.Key) || !all && hiddenBelow(shown.Key, o.Key):
			p.c.add(shown.Key, o.Return, "%s returned %s = %q from index %d, which is not visible at index %d%s",
				p.r.describe(o), shown.Key, shown.Value, shown.ModifiedIndex, o.EtcdIndex, p.lastEvent(shown.Key, o))
			return
		case shown.Value != n.value, shown.Dir != n.dir, shown.ModifiedIndex != n.modified, shown.CreatedIndex != n.created:
			p.c.add(shown.Key, o.Return,
				"%s returned %s = %q from index %d (created at %d, dir=%v); at index %d, the key held %q from index %d (created at %d, dir=%v)",
				p.r.describe(o), shown.Key, shown.Value, shown.ModifiedIndex, shown.CreatedIndex, shown.Dir,
				o.EtcdIndex, n.value, n.modified, n.created, n.dir)
			return
		case all && shown.Deadline != n.deadline:
			p.c.add(shown.Key, o.Return, "%s returned %s with deadline %s (0 if none); at index %d, the deadline was %s",
				p.r.describe(o), shown.Key, sec(shown.Deadline), o.EtcdIndex, sec(n.deadline))
			return
		case !all && p.ttlViolation(o, n, shown.TTLLeft) != "":
			p.c.add(shown.Key, o.Return, "%s returned a TTL of %d s (0 if none) for %s; %s%s",
				p.r.describe(o), shown.TTLLeft, shown.Key, p.ttlViolation(o, n, shown.TTLLeft), p.lastEvent(shown.Key, o))
			return
		case !all && p.wall.violation(k, n, shown.Expires) != "":
			p.c.add(shown.Key, o.Return, "%s returned %s with %s",
				p.r.describe(o), shown.Key, p.wall.violation(k, n, shown.Expires))
			return
		case shown.Key == last:
			p.c.add(shown.Key, o.Return, "%s returned %s twice", p.r.describe(o), shown.Key)
			return
		}
		last = shown.Key
	}
	paths := dir.paths(o.Key, all, deep)
	if len(o.Nodes) == len(paths) || !deep && o.restricted() {
		return
	}
	for _, path := range paths {
		if !slices.ContainsFunc(o.Nodes, func(n ListedNode) bool { return n.Key == path }) {
			p.c.add(path, o.Return, "%s returned %d nodes and omitted %s, which exists at index %d%s",
				p.r.describe(o), len(o.Nodes), path, o.EtcdIndex, p.lastEvent(path, o))
			return
		}
	}
	p.c.add(o.Key, o.Return, "%s returned %d nodes, including duplicates; at index %d, there are %d",
		p.r.describe(o), len(o.Nodes), o.EtcdIndex, len(paths))
}

// ttlViolation returns the reason why left is not a valid remaining TTL, in seconds, for n, or "" if it is valid. A member
// may be up to one tick ahead of the cluster time at the response's log index.
func (p *replay) ttlViolation(o *Operation, n *treeNode, left int64) string {
	k := p.log.upTo(o.RaftIndex)
	switch {
	case n.deadline == 0 && left == 0:
		return ""
	case n.deadline == 0:
		return "at index " + uintString(o.EtcdIndex) + ", the key had no TTL"
	case k == nil:
		return ""
	}
	maxTTL := ceilSeconds(n.deadline - k.Now)
	minTTL := int64(0)
	if p.r.Tick > 0 {
		minTTL = ceilSeconds(n.deadline - k.Now - int64(p.r.Tick))
	}
	if left >= minTTL && left <= maxTTL {
		return ""
	}
	return fmt.Sprintf("at log index %d, the remaining TTL was %d s, or %d s one tick later", o.RaftIndex, maxTTL, minTTL)
}

// ceilSeconds converts nanoseconds to seconds, rounding up. Negative values yield 0.
func ceilSeconds(nanos int64) int64 {
	return (max(nanos, 0) + int64(time.Second) - 1) / int64(time.Second)
}

func (p *replay) lastEventFor(o *Operation) string { return p.lastEvent(o.Key, o) }

// lastEvent describes the last event for key at or before the index of o.
func (p *replay) lastEvent(key string, o *Operation) string {
	n, _ := p.log.position(o.EtcdIndex + 1)
	for _, g := range slices.Backward(p.log.events[:n]) {
		if g.Action != actionInternal && (g.Key == key || removes(g.Action) && below(key, g.Key)) {
			return "; the key's most recent event was " + g.Event.String() + ", at index " + uintString(g.Index) +
				", first applied by " + g.Member + " at " + sec(g.At)
		}
	}
	return ""
}

// checkRealTime checks that indexes respect real-time order. An operation that starts after another has returned must
// not have a lower index, and a write must have a higher one. Restores use the index of their event, because the
// response contains none.
func checkRealTime(r *Run, m *causes, c *collector) {
	var claims []observedIndex
	for i := range r.History {
		o := &r.History[i]
		switch {
		case o.Op == Watch || o.Op == Stream || o.Outcome == Unknown:
		case restoring(o.Op) && o.Outcome == OK:
			if m != nil && m.event[i] != 0 {
				claims = append(claims, observedIndex{o: o, index: m.event[i], at: o.Return})
			}
		case !o.Op.Reads() && o.Outcome == OK:
			claims = append(claims, observedIndex{o: o, index: o.ModifiedIndex, at: o.Return})
		case o.EtcdIndex != 0 && revealsState(o):
			claims = append(claims, observedIndex{o: o, index: o.EtcdIndex, at: o.Return})
		}
	}
	for b, greatest := range highestBefore(claims, claims) {
		if b.o.Op == LocalRead || b.o.Op == LocalList || b.o.Op == StaleSave || b.index == 0 {
			continue // local reads may be stale
		}
		if b.index < greatest.index || b.o.Outcome == OK && !b.o.Op.Reads() && b.index == greatest.index {
			c.add(b.o.Key, b.o.Return, "%s got index %d, although %s had already returned index %d",
				r.describe(b.o), b.index, r.describe(greatest.o), greatest.index)
		}
	}
}

// observedIndex records an index that a client received, and when.
type observedIndex struct {
	o     *Operation
	index uint64
	at    int64
}

// highestBefore yields the requests in the order of their calls, each with the highest index that had been received
// before the call.
func highestBefore(requests, received []observedIndex) iter.Seq2[observedIndex, observedIndex] {
	return func(yield func(request, highest observedIndex) bool) {
		left := slices.SortedStableFunc(slices.Values(received), func(a, b observedIndex) int { return cmp.Compare(a.at, b.at) })
		var greatest observedIndex
		for _, next := range slices.SortedStableFunc(slices.Values(requests), func(a, b observedIndex) int {
			return cmp.Compare(a.o.Call, b.o.Call)
		}) {
			for ; len(left) > 0 && left[0].at < next.o.Call; left = left[1:] {
				if left[0].index > greatest.index {
					greatest = left[0]
				}
			}
			if !yield(next, greatest) {
				return
			}
		}
	}
}
