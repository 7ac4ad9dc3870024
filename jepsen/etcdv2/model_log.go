package etcdv2

import (
	"cmp"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// loggedEvent is an event of the committed log, with the commit of the member that applied it first.
type loggedEvent struct {
	*jepsen.Event
	*jepsen.Commit
}

// Evidence implements [anomaly.Witness].
func (g loggedEvent) Evidence() anomaly.Evidence {
	return anomaly.Event(g.Member, g.At, "%s applies event %d: %s", g.Member, g.Index, g.Event)
}

// eventLog is the committed log, merged from the commits of all members.
type eventLog struct {
	base     []jepsen.ListedNode // initial contents of the store; see Run.Base
	events   []loggedEvent       // sorted by store index, which jumps when another cluster's archive is restored
	entries  []*jepsen.Commit    // the first commit of each log index, in order, excluding snapshot restores
	restores restores
	gap      uint64 // first store index whose event is missing from the reports, or 0
}

// last returns the highest store index with a reported event.
func (l *eventLog) last() uint64 {
	if len(l.events) == 0 {
		return 0
	}
	return l.events[len(l.events)-1].Index
}

// position returns the number of events before a store index and reports whether an event exists at that index.
func (l *eventLog) position(index uint64) (int, bool) {
	return slices.BinarySearchFunc(l.events, index, func(g loggedEvent, index uint64) int { return cmp.Compare(g.Index, index) })
}

// at returns the event at a store index, or nil if no member reported it.
func (l *eventLog) at(index uint64) *loggedEvent {
	if i, found := l.position(index); found {
		return &l.events[i]
	}
	return nil
}

// after returns the event that follows a store index, or nil if no member reported it.
func (l *eventLog) after(index uint64) *loggedEvent {
	if i, found := l.position(index + 1); found || i < len(l.events) && l.events[i].Action == jepsen.ActionRestore {
		return &l.events[i]
	}
	return nil
}

// known yields the events in order, up to the first gap.
func (l *eventLog) known(yield func(*loggedEvent) bool) {
	for g := l.after(0); g != nil && yield(g); g = l.after(g.Index) {
	}
}

// all yields every reported event in order.
func (l *eventLog) all(yield func(*loggedEvent) bool) {
	for i := 0; i < len(l.events) && yield(&l.events[i]); i++ {
	}
}

// newEventLog merges the commits of all members and reports disagreements to c.
func newEventLog(r *jepsen.Run, c *jepsen.Collector) *eventLog {
	l := &eventLog{base: r.Base, entries: r.Entries()}
	for i := range r.Commits {
		for j := range r.Commits[i].Events {
			l.add(&r.Commits[i].Events[j], &r.Commits[i], c)
		}
	}
	for g := range l.all {
		if g.Action == jepsen.ActionRestore {
			l.restores = append(l.restores, *g.Event)
		}
	}
	end := uint64(0)
	for g := range l.known {
		end = g.Index
	}
	if end < l.last() {
		l.gap = end + 1
	}
	return l
}

// add inserts an event, or compares it with the event already recorded at its index.
func (l *eventLog) add(e *jepsen.Event, k *jepsen.Commit, c *jepsen.Collector) {
	i, found := l.position(e.Index)
	switch {
	case e.Index == 0:
		c.Add(anomaly.InvalidTransition, e.Key, k.At, "%s applied an event with store index 0 at %s (log index %d)",
			k.Member, jepsen.Seconds(k.At), k.LogIndex).Cite(k)
		return
	case !found:
		l.events = slices.Insert(l.events, i, loggedEvent{Event: e, Commit: k})
		return
	}
	known := &l.events[i]
	if *known.Event != *e {
		c.Add(anomaly.Divergence, e.Key, k.At,
			"members disagree on store index %d: %s applied %s at %s (log index %d), %s applied %s at %s (log index %d)",
			e.Index, known.Member, known.Event, jepsen.Seconds(known.At), known.LogIndex, k.Member, e,
			jepsen.Seconds(k.At), k.LogIndex).Cite(known, k)
	}
	if k.At < known.At {
		*known = loggedEvent{Event: e, Commit: k}
	}
}

// upTo returns the last command entry at or before logIndex, or nil. Members do not report other entries, such as a new
// leader's no-op.
func (l *eventLog) upTo(logIndex uint64) *jepsen.Commit {
	i, found := slices.BinarySearchFunc(l.entries, logIndex, func(k *jepsen.Commit, index uint64) int {
		return cmp.Compare(k.LogIndex, index)
	})
	if found {
		return l.entries[i]
	}
	if i == 0 {
		return nil
	}
	return l.entries[i-1]
}

// newTree returns a model of the initial store, ready for replaying the log.
func (l *eventLog) newTree() *modelTree {
	t := newTree()
	t.load(l.base)
	t.archives = map[uint64]*treeNode{}
	for i := range l.restores {
		t.archives[l.restores[i].Archive] = t.root.clone()
	}
	return t
}

// nowAt returns the cluster time of the event.
func (g *loggedEvent) nowAt() int64 {
	if g.Event.Now != 0 {
		return g.Event.Now
	}
	return g.Commit.Now
}

// deadlineFor returns the deadline that the event should set for a TTL in seconds, or 0 if ttl is 0.
func (g *loggedEvent) deadlineFor(ttl int64) int64 {
	if ttl == 0 {
		return 0
	}
	return max(g.nowAt()+ttl*int64(time.Second), 1)
}
