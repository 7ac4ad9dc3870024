package jepsen

import (
	"cmp"
	"slices"
	"time"
)

// logged is an event of the committed log, with the commit of the member that applied it first.
type logged struct {
	*Event
	*Commit
}

// eventLog is the committed log, merged from the commits of all members.
type eventLog struct {
	base    []Node    // see Run
	events  []logged  // at i: store index i+1; without Event if no member reported it
	entries []*Commit // the first commit of each log index, ordered by log index; no restored states
	// restores has the events that restore an earlier state.
	restores restores
	// ringSizes caches the total size of the first i events at i: see ringStartBySize.
	ringSizes []int64
	gap       uint64 // the first store index below the highest that no member reported; 0: none
}

// last returns the highest store index with a reported event.
func (l *eventLog) last() uint64 { return uint64(len(l.events)) }

// at returns the event of a store index, nil if no member reported one.
func (l *eventLog) at(index uint64) *logged {
	if index == 0 || index > l.last() || l.events[index-1].Event == nil {
		return nil
	}
	return &l.events[index-1]
}

// sure reports whether the state at a store index is known.
func (l *eventLog) sure(index uint64) bool {
	return index <= l.last() && (l.gap == 0 || index < l.gap)
}

// newEventLog merges the commits. If members disagree that is a finding of c.
func newEventLog(r *Run, c *collector) *eventLog {
	l := &eventLog{restores: restoresOf(r.Commits), base: r.base}
	byLog := make(map[uint64]*Commit, len(r.Commits))
	total, highest := uint64(0), uint64(0)
	for i := range r.Commits {
		k := &r.Commits[i]
		if k.Restored {
			highest = max(highest, k.StoreIndex)
			continue
		}
		total += uint64(len(k.Events))
		if first := byLog[k.LogIndex]; first == nil || k.At < first.At {
			byLog[k.LogIndex] = k
		}
	}
	l.entries = make([]*Commit, 0, len(byLog))
	for i := range r.Commits {
		if k := &r.Commits[i]; byLog[k.LogIndex] == k {
			l.entries = append(l.entries, k)
		}
	}
	slices.SortFunc(l.entries, func(a, b *Commit) int { return cmp.Compare(a.LogIndex, b.LogIndex) })
	for i := range r.Commits {
		for j := range r.Commits[i].Events {
			l.add(&r.Commits[i].Events[j], &r.Commits[i], total+highest, c)
		}
	}
	l.gap = uint64(slices.IndexFunc(l.events, func(e logged) bool { return e.Event == nil }) + 1)
	return l
}

// add inserts an event. Indices have no gaps, so an index beyond limit is wrong and must not make
// the log grow without bound.
func (l *eventLog) add(e *Event, k *Commit, limit uint64, c *collector) {
	if e.Index == 0 || e.Index > limit {
		c.add(e.Key, k.At, "%s applied an event with store index %d at %s (log index %d), but at most %d indexes can have been assigned",
			k.Member, e.Index, sec(k.At), k.LogIndex, limit)
		return
	}
	for l.last() < e.Index {
		l.events = append(l.events, logged{})
	}
	known := &l.events[e.Index-1]
	switch {
	case known.Event == nil:
		*known = logged{e, k}
		return
	case *known.Event != *e:
		c.add(e.Key, k.At, "members disagree on store index %d: %s applied %s at %s (log index %d), %s applied %s at %s (log index %d)", e.Index,
			known.Member, known.Event, sec(known.At), known.LogIndex, k.Member, e, sec(k.At), k.LogIndex)
	}
	if k.At < known.At {
		*known = logged{e, k}
	}
}

// upTo returns the last command up to a log index, nil if none is known. Entries that are not
// commands, such as a leader's first one, are not reported.
func (l *eventLog) upTo(logIndex uint64) *Commit {
	i, found := slices.BinarySearchFunc(l.entries, logIndex, func(k *Commit, index uint64) int { return cmp.Compare(k.LogIndex, index) })
	if found {
		return l.entries[i]
	}
	if i == 0 {
		return nil
	}
	return l.entries[i-1]
}

// newTree returns an empty model of the store, for all events of the log in order.
func (l *eventLog) newTree() *tree {
	t := newTree()
	t.load(l.base)
	t.archives = map[uint64]*leaf{}
	for i := range l.restores {
		t.archives[l.restores[i].Archive] = t.root.clone()
	}
	return t
}

// nowAt returns the cluster time of the event.
func (g *logged) nowAt() int64 {
	if g.Event.Now != 0 {
		return g.Event.Now
	}
	return g.Commit.Now
}

// deadlineFor returns the deadline of an event with a TTL in seconds.
func (g *logged) deadlineFor(ttl int64) int64 {
	if ttl == 0 {
		return 0
	}
	return max(g.nowAt()+ttl*int64(time.Second), 1)
}
