package etcdv2

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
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
func checkOrder(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "order"}
	l := newEventLog(r, c)
	var m *causes
	if len(r.Commits) > 0 {
		l.findHole(r, c)
		m = findCauses(r, l, c)
		newReplay(r, l, m, c).run()
	}
	checkRealTime(r, m, c)
	return c.Result()
}

// findHole reports a finding if no member reported the event for some store index. Every event, even one covered by a
// snapshot, must have been applied by some member.
func (l *eventLog) findHole(r *jepsen.Run, c *jepsen.Collector) {
	hole := l.gap
	if hole == 0 {
		hole = l.last() + 1
	}
	for i := range r.Commits {
		if k := &r.Commits[i]; k.StoreIndex >= hole {
			c.Add(anomaly.InvalidTransition, "", k.At,
				"store index %d is missing: %s was at index %d at %s (log index %d), but no member reported the event",
				hole, k.Member, k.StoreIndex, jepsen.Seconds(k.At), k.LogIndex).Cite(k)
			return
		}
	}
}

// replay applies the log to the model and compares the model with the responses at each index.
type replay struct {
	r           *jepsen.Run
	log         *eventLog
	causes      *causes
	c           *jepsen.Collector
	tree        *modelTree
	queries     []*jepsen.Operation // sorted by EtcdIndex
	wall        wallClock           // wall clock of the last event
	entryClocks map[wallClock]bool  // built by isAdopted
	// newestTerm is the highest term in which any member voted, or 0 if no votes were reported.
	newestTerm uint64
	// emptyUntil is the last time at which the tree may have been empty.
	emptyUntil int64
}

func newReplay(r *jepsen.Run, l *eventLog, m *causes, c *jepsen.Collector) *replay {
	p := &replay{r: r, log: l, causes: m, c: c, tree: l.newTree()}
	for i := range r.Votes {
		p.newestTerm = max(p.newestTerm, r.Votes[i].Term)
	}
	for i := range r.History {
		o := &r.History[i]
		if !o.Op.Reads() && o.Outcome == jepsen.OK {
			c.Operations++
		}
		switch {
		case o.Op.Watches() && o.EtcdIndex != 0 && o.ErrorCode == 0:
			p.queries = append(p.queries, o)
		case !revealsState(o):
			if !o.Op.Reads() && o.Outcome == jepsen.OK && o.ModifiedIndex == 0 && !o.Op.Restores() {
				c.Add(anomaly.InvalidResponse, o.Key, o.Return, "%s was acknowledged without an index", r.Describe(o))
			}
		case o.EtcdIndex == 0 && o.Op == jepsen.StaleSave && len(o.Nodes)+len(o.Events) == 0:
			// The member has not applied any entry yet.
		case o.EtcdIndex == 0:
			c.Add(anomaly.InvalidResponse, o.Key, o.Return, "%s received a response without an index", r.Describe(o))
		default:
			c.Operations++
			p.queries = append(p.queries, o)
		}
	}
	slices.SortStableFunc(p.queries, func(a, b *jepsen.Operation) int { return cmp.Compare(a.EtcdIndex, b.EtcdIndex) })
	return p
}

// revealsState reports whether a response depends on the state at its index, as a successful read or a state-dependent
// rejection does.
func revealsState(o *jepsen.Operation) bool {
	read := o.Op.Reads() && o.Op != jepsen.Manage && o.Op != jepsen.V3Read
	return !o.Op.Watches() &&
		(read && o.Outcome == jepsen.OK || o.Outcome == jepsen.Fail && (rejectedByState(o.ErrorCode) || o.OverQuota()))
}

func rejectedByState(code int) bool {
	return slices.Contains([]int{
		jepsen.CodeKeyNotFound, jepsen.CodeTestFailed, jepsen.CodeNotFile, jepsen.CodeNotDir,
		jepsen.CodeNodeExist, jepsen.CodeRootReadOnly, jepsen.CodeDirNotEmpty,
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
		p.followWallClock(g)
		p.applyWithinQuota(g)
		p.checkQueries(g.Index)
	}
	if p.log.gap != 0 {
		return // the state after the missing event is unknown
	}
	for _, o := range p.queries {
		p.c.Add(anomaly.DirtyRead, o.Key, o.Return,
			"%s was served at index %d, which no member reached; the last event is %d",
			p.r.Describe(o), o.EtcdIndex, p.log.last())
	}
}

// applyEvent checks that an event is valid in the current state of the model.
func (p *replay) applyEvent(g *loggedEvent) {
	p.checkIncludeLeased(g)
	if why := p.tree.violation(g.Event, g.nowAt()); why != "" {
		p.c.Add(anomaly.InvalidTransition, g.Key, g.At, "event %d (%s) is not valid in the preceding state: %s",
			g.Index, g, why)
		return
	}
	o := p.causes.cause(p.r, g.Index)
	if o == nil || o.Op.Restores() {
		return
	}
	if want := inOrderName(g.Index); o.Op == jepsen.InOrder && !strings.HasSuffix(g.Key, "/"+want) {
		p.c.Add(anomaly.InvalidResponse, g.Key, g.At, "%s created %s at index %d; expected the name %s",
			p.r.Describe(o), g.Key, g.Index, want)
	}
	if code := p.tree.expectedCode(o); code != 0 && o.Outcome == jepsen.OK {
		p.c.Add(anomaly.AtomicityViolation, g.Key, o.Return,
			"%s was acknowledged at index %d, but at index %d it should have been rejected with %s",
			p.r.Describe(o), g.Index, g.Index-1, DescribeCode(code)).Cite(p.lastEvent(g.Key, g.Index-1), g)
	}
}

// checkResponse compares a response with the model at the response's index.
func (p *replay) checkResponse(o *jepsen.Operation) {
	if g := p.log.at(o.EtcdIndex); g != nil && g.At > o.Return {
		p.c.Add(anomaly.DirtyRead, o.Key, o.Return,
			"%s returned index %d before any member had applied it; %s applied it first, at %s",
			p.r.Describe(o), o.EtcdIndex, g.Member, jepsen.Seconds(g.At)).Cite(g)
		return
	}
	switch {
	case o.Op == jepsen.Backup:
		p.checkTables(o)
		return
	case o.Op.Watches(): // checkWatch verifies the events
		p.checkEntry(o)
		return
	}
	want := p.tree.expectedCode(o)
	if want == 0 && o.OverQuota() && p.exceedsQuota(o) {
		return
	}
	got := o.ErrorCode
	if o.Outcome == jepsen.OK {
		got = 0
		if o.Missing {
			got = jepsen.CodeKeyNotFound
		}
	}
	if got != want {
		p.c.Add(anomaly.InconsistentRead, o.Key, o.Return, "%s returned %s at index %d; expected %s",
			p.r.Describe(o), DescribeCode(got), o.EtcdIndex, DescribeCode(want)).Cite(p.lastEvent(o.Key, o.EtcdIndex))
		return
	}
	if o.Outcome == jepsen.OK && !o.Missing {
		if o.Op != jepsen.Head {
			p.checkContent(o)
		}
		p.checkEntry(o)
		if o.Op.Saves() {
			p.checkSnapshot(o)
		}
	}
	if at := cmp.Or(o.Node, o.Key); got != 0 && got != jepsen.CodeTestFailed && o.Op != jepsen.Head && at != p.tree.stop(o.Key) {
		p.c.Add(anomaly.InvalidResponse, o.Key, o.Return, "%s returned %s for %s; at index %d, that result applies to %s",
			p.r.Describe(o), DescribeCode(got), at, o.EtcdIndex, p.tree.stop(o.Key))
		return
	}
	if n := p.tree.get(o.Key); got == jepsen.CodeTestFailed && !reportsMismatch(o, n) {
		p.c.Add(anomaly.InconsistentRead, o.Key, o.Return,
			"%s reported the current value as %q at index %d; at index %d, the key held %q from index %d",
			p.r.Describe(o), o.Result, o.PrevModified, o.EtcdIndex, n.value, n.modified).Cite(p.lastEvent(o.Key, o.EtcdIndex))
	}
}

// checkEntry checks that the X-Raft-Index and X-Raft-Term of a read are consistent with its store index.
func (p *replay) checkEntry(o *jepsen.Operation) {
	k := p.log.upTo(o.RaftIndex)
	if k == nil || k.StoreIndex != o.EtcdIndex {
		p.c.Add(anomaly.InvalidResponse, o.Key, o.Return,
			"%s returned X-Raft-Index %d (0 if missing) with X-Etcd-Index %d, but the store had a different index at that entry",
			p.r.Describe(o), o.RaftIndex, o.EtcdIndex)
		return
	}
	if o.Op.Saves() {
		return // see checkSnapshot
	}
	if k.LogIndex != o.RaftIndex && !configuredAt(p.r, o.RaftIndex) {
		p.c.Add(anomaly.InvalidResponse, o.Key, o.Return, "%s returned X-Raft-Index %d, but no member applied that entry",
			p.r.Describe(o), o.RaftIndex)
	}
	if why := p.termViolation(o, k); why != "" {
		p.c.Add(anomaly.InvalidResponse, o.Key, o.Return, "%s returned X-Raft-Term %d, but %s",
			p.r.Describe(o), o.RaftTerm, why)
	}
}

// reportsMismatch reports whether the response to a failed comparison includes the actual value and index for each
// condition that failed.
func reportsMismatch(o *jepsen.Operation, n *treeNode) bool {
	return (!otherValue(o, n.value) || o.Result == n.value) && (!otherIndex(o, n.modified) || o.PrevModified == n.modified)
}

// DescribeCode returns an error code with its message, or "success" for 0.
func DescribeCode(code int) string {
	if code == 0 {
		return "success"
	}
	if errorMessages[code] == "" {
		return fmt.Sprintf("code %d", code)
	}
	return fmt.Sprintf("code %d (%s)", code, errorMessages[code])
}

// checkContent compares the node returned by a read, and its descendants, with the model.
func (p *replay) checkContent(o *jepsen.Operation) {
	n := p.tree.get(o.Key)
	switch {
	case o.Node != "":
		p.c.Add(anomaly.InconsistentRead, o.Key, o.Return, "%s returned a different node: %s", p.r.Describe(o), o.Node)
		return
	case n.dir != o.Dir:
		p.c.Add(anomaly.InconsistentRead, o.Key, o.Return, "%s returned dir=%v; at index %d, the node had dir=%v",
			p.r.Describe(o), o.Dir, o.EtcdIndex, n.dir)
		return
	case o.Result != n.value, o.ModifiedIndex != n.modified, o.CreatedIndex != n.created:
		p.c.Add(anomaly.InconsistentRead, o.Key, o.Return,
			"%s returned %q from index %d (created at %d); at index %d, the key held %q from index %d (created at %d)",
			p.r.Describe(o), o.Result, o.ModifiedIndex, o.CreatedIndex, o.EtcdIndex, n.value, n.modified,
			n.created).Cite(p.lastEvent(o.Key, o.EtcdIndex))
		return
	}
	k := p.log.upTo(o.RaftIndex)
	if why := p.expirationViolation(k, n, o.Expires); why != "" && !o.Op.Saves() {
		p.c.Add(anomaly.WrongTTL, o.Key, o.Return, "%s returned %s", p.r.Describe(o), why)
		return
	}
	if why := p.ttlViolation(o, n, o.TTLLeft); why != "" {
		p.c.Add(anomaly.WrongTTL, o.Key, o.Return, "%s returned a TTL of %d s (0 if none); %s",
			p.r.Describe(o), o.TTLLeft, why).Cite(p.lastEvent(o.Key, o.EtcdIndex))
		return
	}
	if n.dir {
		p.checkNodes(o, n)
	}
}

func (p *replay) checkNodes(o *jepsen.Operation, dir *treeNode) {
	last := ""
	all := o.Op.Saves()
	k := p.log.upTo(o.RaftIndex)
	deep := o.Op != jepsen.Read && o.Op != jepsen.LocalRead
	for i := range o.Nodes {
		shown := &o.Nodes[i]
		n := p.tree.get(shown.Key)
		switch {
		case n == nil || !below(shown.Key, o.Key) || !all && hiddenBelow(shown.Key, o.Key):
			p.c.Add(anomaly.InconsistentRead, shown.Key, o.Return,
				"%s returned %s = %q from index %d, which is not visible at index %d",
				p.r.Describe(o), shown.Key, shown.Value, shown.ModifiedIndex, o.EtcdIndex).Cite(p.lastEvent(shown.Key, o.EtcdIndex))
			return
		case shown.Value != n.value, shown.Dir != n.dir, shown.ModifiedIndex != n.modified, shown.CreatedIndex != n.created:
			p.c.Add(anomaly.InconsistentRead, shown.Key, o.Return,
				"%s returned %s = %q from index %d (created at %d, dir=%v); at index %d, the key held %q from index %d (created at %d, dir=%v)",
				p.r.Describe(o), shown.Key, shown.Value, shown.ModifiedIndex, shown.CreatedIndex, shown.Dir,
				o.EtcdIndex, n.value, n.modified, n.created, n.dir)
			return
		case all && shown.Deadline != n.deadline:
			p.c.Add(anomaly.WrongTTL, shown.Key, o.Return,
				"%s returned %s with deadline %s (0 if none); at index %d, the deadline was %s",
				p.r.Describe(o), shown.Key, jepsen.Seconds(shown.Deadline), o.EtcdIndex, jepsen.Seconds(n.deadline))
			return
		case !all && p.ttlViolation(o, n, shown.TTLLeft) != "":
			p.c.Add(anomaly.WrongTTL, shown.Key, o.Return, "%s returned a TTL of %d s (0 if none) for %s; %s",
				p.r.Describe(o), shown.TTLLeft, shown.Key, p.ttlViolation(o, n, shown.TTLLeft)).Cite(p.lastEvent(shown.Key, o.EtcdIndex))
			return
		case !all && p.expirationViolation(k, n, shown.Expires) != "":
			p.c.Add(anomaly.WrongTTL, shown.Key, o.Return, "%s returned %s with %s",
				p.r.Describe(o), shown.Key, p.expirationViolation(k, n, shown.Expires))
			return
		case shown.Key == last:
			p.c.Add(anomaly.InconsistentRead, shown.Key, o.Return, "%s returned %s twice", p.r.Describe(o), shown.Key)
			return
		}
		last = shown.Key
	}
	paths := dir.paths(o.Key, all, deep)
	if len(o.Nodes) == len(paths) || !deep && restricted(o) {
		return
	}
	for _, path := range paths {
		if !slices.ContainsFunc(o.Nodes, func(n jepsen.ListedNode) bool { return n.Key == path }) {
			p.c.Add(anomaly.InconsistentRead, path, o.Return,
				"%s returned %d nodes and omitted %s, which exists at index %d",
				p.r.Describe(o), len(o.Nodes), path, o.EtcdIndex).Cite(p.lastEvent(path, o.EtcdIndex))
			return
		}
	}
	p.c.Add(anomaly.InconsistentRead, o.Key, o.Return,
		"%s returned %d nodes, including duplicates; at index %d, there are %d",
		p.r.Describe(o), len(o.Nodes), o.EtcdIndex, len(paths))
}

// ttlViolation returns the reason why left is not a valid remaining TTL, in seconds, for n, or "" if it is valid. A member
// may be up to one tick ahead of the cluster time at the response's log index.
func (p *replay) ttlViolation(o *jepsen.Operation, n *treeNode, left int64) string {
	k := p.log.upTo(o.RaftIndex)
	switch {
	case n.deadline == 0 && left == 0:
		return ""
	case n.deadline == 0:
		return "at index " + uintString(o.EtcdIndex) + ", the key had no TTL"
	case k == nil:
		return ""
	}
	maxTTL := jepsen.CeilSeconds(n.deadline - k.Now)
	minTTL := int64(0)
	if p.r.Tick > 0 {
		minTTL = jepsen.CeilSeconds(n.deadline - k.Now - int64(p.r.Tick))
	}
	if left >= minTTL && left <= maxTTL {
		return ""
	}
	return fmt.Sprintf("at log index %d, the remaining TTL was %d s, or %d s one tick later", o.RaftIndex, maxTTL, minTTL)
}

// lastEvent returns the last event for key at or before the index, if any.
func (p *replay) lastEvent(key string, index uint64) anomaly.Evidence {
	n, _ := p.log.position(index + 1)
	for _, g := range slices.Backward(p.log.events[:n]) {
		if g.Action != jepsen.ActionInternal && (g.Key == key || jepsen.Removes(g.Action) && below(key, g.Key)) {
			return g.Evidence()
		}
	}
	return anomaly.Evidence{}
}

// checkRealTime checks that indexes respect real-time order. An operation that starts after another has returned must
// not have a lower index, and a write must have a higher one. Restores use the index of their event, because the
// response contains none.
func checkRealTime(r *jepsen.Run, m *causes, c *jepsen.Collector) {
	var claims []observedIndex
	for i := range r.History {
		o := &r.History[i]
		switch {
		case o.Op == jepsen.Watch || o.Op == jepsen.Stream || o.Outcome == jepsen.Unknown:
		case o.Op.Restores() && o.Outcome == jepsen.OK:
			if m != nil && m.event[i] != 0 {
				claims = append(claims, observedIndex{o: o, index: m.event[i], at: o.Return})
			}
		case !o.Op.Reads() && o.Outcome == jepsen.OK:
			claims = append(claims, observedIndex{o: o, index: o.ModifiedIndex, at: o.Return})
		case o.EtcdIndex != 0 && revealsState(o):
			claims = append(claims, observedIndex{o: o, index: o.EtcdIndex, at: o.Return})
		}
	}
	var others [][2]observedIndex // reported last, because a replaced value is clearer than an old index
	for b, greatest := range highestBefore(claims, claims) {
		if b.o.Op == jepsen.LocalRead || b.o.Op == jepsen.LocalList || b.o.Op == jepsen.StaleSave || b.index == 0 {
			continue // local reads may be stale
		}
		if b.index > greatest.index || b.index == greatest.index && !b.wrote() {
			continue
		}
		if write := b.replacedBy(claims); write != nil {
			what := "returned a value that had been replaced"
			if b.o.Missing {
				what = "missed a write that had been acknowledged"
			}
			c.Add(anomaly.StaleRead, b.o.Key, b.o.Return, "%s %s %v earlier",
				r.Describe(b.o), what, jepsen.Duration(b.o.Call-write.Return)).Cite(r.Describe(write))
		} else {
			others = append(others, [2]observedIndex{b, greatest})
		}
	}
	for _, pair := range others {
		b, greatest := pair[0], pair[1]
		kind := anomaly.StaleRead
		if b.wrote() {
			kind = anomaly.ReorderedWrite
		}
		c.Add(kind, b.o.Key, b.o.Return, "%s got index %d, although %s had already returned index %d",
			r.Describe(b.o), b.index, r.Describe(greatest.o), greatest.index)
	}
}

// observedIndex records an index that a client received, and when.
type observedIndex struct {
	o     *jepsen.Operation
	index uint64
	at    int64
}

func (b observedIndex) wrote() bool { return b.o.Outcome == jepsen.OK && !b.o.Op.Reads() }

// replacedBy returns a newer write of the key that b read, if one was acknowledged before b was called.
func (b observedIndex) replacedBy(claims []observedIndex) *jepsen.Operation {
	for _, write := range claims {
		if b.o.Op == jepsen.Read && write.wrote() && write.o.Key == b.o.Key && write.index > b.index && write.at < b.o.Call {
			return write.o
		}
	}
	return nil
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

// configuredAt is like configuredBy but accepts any term. It returns true if no configurations were reported.
func configuredAt(r *jepsen.Run, index uint64) bool {
	return len(r.Configurations) == 0 ||
		slices.ContainsFunc(r.Configurations, func(c jepsen.Configuration) bool { return c.Stage == jepsen.Applied && c.Index == index })
}
