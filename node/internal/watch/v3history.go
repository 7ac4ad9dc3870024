package watch

import (
	"cmp"
	"iter"
	"slices"

	"holdfast/kernel/mvcc"
)

const (
	// maxV3BacklogBytes is how much of the backlog a reduction keeps, in addition to its largest revision. The backlog
	// is reduced again once it has grown by the same amount.
	maxV3BacklogBytes = 16 << 20
	// maxComparedEvents limits the events that are visited to find out how far behind a watch is.
	maxComparedEvents = 1000
	// maxReductionVisits limits the events that a reduction visits for all watches together, to about a second's work.
	maxReductionVisits = 16 << 20
)

// v3History is the sequence of events that v3 watches read: the backlog, followed by the store's history. It is
// immutable.
//
// The backlog contains events that the store compacted before a matching watch had read them. It is usually empty. It
// lets a watch outlast a compaction, whether that follows a write closely or is caused by changes to other keys.
type v3History struct {
	store   mvcc.History
	backlog v3Backlog
	// oldest is the first revision that a running watch can read, unless v3Watch.oldest is later.
	oldest int64
	// epoch counts how often the store was replaced, which empties the backlog.
	epoch int
	// suspended is set if the events are missing, so that no watch may read them; see [V3Hub.Suspend].
	suspended bool
}

// followedBy returns the history that succeeds h. store is a newer history of the store, and trimmed holds the parts
// that the store has released since, which join the backlog. A gap between consecutive parts means that the store was
// replaced, so everything before the gap is discarded.
func (h v3History) followedBy(store mvcc.History, trimmed []*mvcc.History) *v3History {
	nextRevision := h.store.Oldest()
	if h.suspended {
		nextRevision = -1 // the new history cannot continue one that has no events
	}
	for _, part := range trimmed {
		if part.Oldest() != nextRevision {
			h = h.nextEpoch(part.Oldest())
		}
		h.backlog = append(slices.Clip(h.backlog), part) // copies, because earlier histories share the slice
		nextRevision = part.Revision + 1
	}
	if store.Oldest() != nextRevision {
		h = h.nextEpoch(store.Oldest())
	}
	h.store = store
	return &h
}

// nextEpoch returns the empty history that follows h after the store was replaced. It begins at revision oldest.
func (h v3History) nextEpoch(oldest int64) v3History {
	return v3History{oldest: oldest, epoch: h.epoch + 1}
}

// isComplete reports whether the history has all events of a watch from a revision on.
func (h *v3History) isComplete(w *v3Watch, from int64) bool {
	return from >= max(h.oldest, w.oldest.Load())
}

// events returns the events of a span from a revision on, in order.
func (h *v3History) events(span mvcc.Span, from int64) iter.Seq[mvcc.Event] {
	return func(yield func(mvcc.Event) bool) {
		for e := range h.backlog.events(span, from) {
			if !yield(e) {
				return
			}
		}
		h.store.Events(span, from)(yield)
	}
}

// v3Backlog holds parts of a history, oldest first.
type v3Backlog []*mvcc.History

// events returns the events of a span from a revision on, in order.
func (b v3Backlog) events(span mvcc.Span, from int64) iter.Seq[mvcc.Event] {
	return func(yield func(mvcc.Event) bool) {
		for _, part := range b.since(from) {
			for e := range part.Events(span, from) {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// since returns the parts that may have events from a revision on.
func (b v3Backlog) since(revision int64) v3Backlog {
	for len(b) > 0 && b[0].Revision < revision {
		b = b[1:]
	}
	return b
}

func (b v3Backlog) size() (bytes int64) {
	for _, part := range b {
		bytes += part.Size()
	}
	return bytes
}

// largestRevision returns the total size in bytes of the events of the largest revision in the backlog.
func (b v3Backlog) largestRevision() (largest int64) {
	var revision, size int64
	for e := range b.events(mvcc.All, 0) {
		if e.KV.Mod != revision {
			revision = e.KV.Mod
			size = 0
		}
		size += e.Size()
		largest = max(largest, size)
	}
	return largest
}

// hasEvents reports whether the backlog has an event that a watch has yet to read.
func (b v3Backlog) hasEvents(r read) bool {
	_, ok := b.firstUnread(r)
	return ok
}

// firstUnread returns the first event in the backlog that a watch has yet to read, if there is one.
func (b v3Backlog) firstUnread(r read) (first mvcc.Event, ok bool) {
	for e := range b.events(r.Span, r.from) {
		return e, true
	}
	return mvcc.Event{}, false
}

// lag returns how far behind a watch is: the size of its next maxComparedEvents events in the backlog, not counting
// their first revision. It is 0 for a watch that was up to date before that revision.
func (b v3Backlog) lag(r read) (bytes int64) {
	first, ok := b.firstUnread(r)
	if !ok {
		return 0
	}

	count := 0
	for e := range b.events(r.Span, first.KV.Mod+1) {
		bytes += e.Size()
		count++
		if count == maxComparedEvents {
			break
		}
	}
	return bytes
}

// reduce returns a backlog with only the events that the given watches need, and the watches whose events did not fit
// in maxBytes. It prefers the watches that are least behind.
func (b v3Backlog) reduce(watches []read, maxBytes int64) (reduced v3Backlog, dropped []read) {
	watches = slices.DeleteFunc(watches, func(r read) bool { return !b.hasEvents(r) })
	b.sortByLag(watches)

	needed := eventSet{events: map[mvcc.Event]bool{}, space: maxBytes + b.largestRevision()}
	type position struct {
		span mvcc.Span
		from int64
	}
	fits := map[position]bool{} // many clients may watch the same keys
	for _, r := range watches {
		p := position{span: r.Span, from: r.from}
		if _, known := fits[p]; !known {
			fits[p] = needed.addAll(b.events(p.span, p.from))
		}
		if !fits[p] {
			dropped = append(dropped, r)
		}
	}

	for _, part := range b {
		kept := part.Select(func(e mvcc.Event) bool { return needed.events[e] })
		if kept.Size() > 0 {
			reduced = append(reduced, kept)
		}
	}
	return reduced, dropped
}

// sortByLag sorts watches so that the one that is least behind comes first. Among watches with the same lag, the one
// at the later revision comes first.
func (b v3Backlog) sortByLag(watches []read) {
	lags := map[*v3Watch]int64{}
	for _, r := range watches {
		lags[r.v3Watch] = b.lag(r)
	}
	slices.SortStableFunc(watches, func(x, y read) int {
		return cmp.Or(cmp.Compare(lags[x.v3Watch], lags[y.v3Watch]), cmp.Compare(y.from, x.from))
	})
}

// eventSet is a set of events with a limited size.
type eventSet struct {
	events map[mvcc.Event]bool
	space  int64 // the bytes that may still be added
	visits int
}

// addAll adds all of the events to the set and returns true, or adds none and returns false. It fails if the new
// events do not fit, or if the calls on this set have together visited more than maxReductionVisits events.
func (s *eventSet) addAll(events iter.Seq[mvcc.Event]) bool {
	var added []mvcc.Event
	space := s.space
	for e := range events {
		if !s.events[e] {
			space -= e.Size()
			added = append(added, e)
		}
		s.visits++
		if space < 0 || s.visits > maxReductionVisits {
			return false
		}
	}
	s.space = space
	for _, e := range added {
		s.events[e] = true
	}
	return true
}
