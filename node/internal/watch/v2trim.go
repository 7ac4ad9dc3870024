package watch

import (
	"slices"
	"sort"
)

// backlogTrim selects the events that stay in a full backlog; see V2Hub.trimBacklog. It refers to events by their
// offset in the backlog.
//
// Thousands of watchers may need the same events. They are therefore grouped, so that an event is matched and kept once
// per group, not once per watcher.
type backlogTrim struct {
	backlog []backlogEvent
	kept    []bool // by offset
	free    int    // bytes left for further events
	groups  map[*pathWatchers][]*watcherGroup
}

// watcherGroup describes the watchers that match the same events. Each of them needs a range of the group's events.
type watcherGroup struct {
	sample *Watcher // any one of the watchers
	events []int    // the events that one of the watchers needs, in order
	unkept []int    // the events that have not been kept for this group yet, in order

	// While events is being filled, ahead holds the watchers whose range has not begun, the earliest one last, and end is
	// where the other ranges end.
	ahead []*Watcher
	end   position
}

// newBacklogTrim prepares to keep up to maxBytes of the hub's backlog. It groups the watchers, which must be sorted
// with the least behind first, and finds the events that each group needs.
func newBacklogTrim(h *V2Hub, watchers []*Watcher, maxBytes int) *backlogTrim {
	trim := &backlogTrim{
		backlog: h.history.backlog,
		kept:    make([]bool, len(h.history.backlog)),
		free:    maxBytes,
		groups:  map[*pathWatchers][]*watcherGroup{},
	}
	for _, w := range watchers {
		group := trim.group(w)
		group.ahead = append(group.ahead, w)
	}
	for offset, e := range trim.backlog {
		for candidates := range h.candidates(e.Event) {
			for _, group := range trim.groups[candidates] {
				group.addIfNeeded(offset, e)
			}
		}
	}
	return trim
}

// group returns a watcher's group, and creates it if necessary. Watchers share a group if they have the same path and
// options, because they then match the same events.
func (t *backlogTrim) group(w *Watcher) *watcherGroup {
	for _, g := range t.groups[w.registeredIn] {
		if g.sample.recursive == w.recursive && g.sample.dirOnly == w.dirOnly {
			return g
		}
	}
	g := &watcherGroup{sample: w}
	t.groups[w.registeredIn] = append(t.groups[w.registeredIn], g)
	return g
}

// addIfNeeded adds an event if one of the group's watchers needs it. Events must be passed in order.
func (g *watcherGroup) addIfNeeded(offset int, e backlogEvent) {
	// Extend g.end by the range of each watcher whose unread events begin at or before e.
	for i, w := range slices.Backward(g.ahead) {
		if e.compare(w.next) < 0 {
			break
		}
		g.ahead = g.ahead[:i]
		if w.end().compare(g.end) > 0 {
			g.end = w.end()
		}
	}
	if e.compare(g.end) <= 0 && g.sample.matches(e.Event) {
		g.events = append(g.events, offset)
		g.unkept = append(g.unkept, offset)
	}
}

// unread returns the range of events that a watcher has yet to read.
func (t *backlogTrim) unread(w *Watcher, events []int) (from, to int) {
	from = sort.Search(len(events), func(i int) bool { return t.backlog[events[i]].compare(w.next) >= 0 })
	to = sort.Search(len(events), func(i int) bool { return t.backlog[events[i]].compare(w.end()) > 0 })
	return from, to
}

// cost returns the bytes needed to keep an event, which are 0 if it is already kept.
func (t *backlogTrim) cost(offset int) int {
	if t.kept[offset] {
		return 0
	}
	return eventSize(t.backlog[offset].Event)
}

// fits reports whether all unread events of a watcher can be kept.
func (t *backlogTrim) fits(w *Watcher) bool {
	g := t.group(w)
	from, to := t.unread(w, g.unkept)
	total := 0
	for _, offset := range g.unkept[from:to] {
		total += t.cost(offset)
	}
	return total <= t.free
}

// keep keeps the unread events of a watcher. If one does not fit, the watch ends before it.
func (t *backlogTrim) keep(w *Watcher) {
	group := t.group(w)
	from, to := t.unread(w, group.unkept)
	next := from
	for next < to && t.cost(group.unkept[next]) <= t.free {
		t.free -= t.cost(group.unkept[next])
		t.kept[group.unkept[next]] = true
		next++
	}
	if next < to {
		t.endBefore(w, group.unkept[next])
	}
	group.unkept = slices.Delete(group.unkept, from, next)
}

// endBefore ends a watch just before the unread event at a backlog offset, and reduces the watcher's claim on the
// backlog to the unread events that precede it.
func (t *backlogTrim) endBefore(w *Watcher, offset int) {
	w.endAfter(t.backlog[offset].Index - 1)
	from, to := t.unread(w, t.group(w).events)
	if from == to { // no unread event remains
		w.dropUnread()
		return
	}
	w.claimed = to - from
}
