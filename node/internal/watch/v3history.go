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
}

// followedBy returns the history that results from a newer history of the store, and the parts that it has trimmed
// since.
func (h v3History) followedBy(store mvcc.History, trimmed []*mvcc.History) *v3History {
	expected := h.store.Oldest()
	continueAt := func(oldest int64) {
		if oldest != expected {
			h = v3History{oldest: oldest, epoch: h.epoch + 1}
		}
	}
	for _, part := range trimmed {
		continueAt(part.Oldest())
		h.backlog = append(slices.Clip(h.backlog), part)
		expected = part.Revision + 1
	}
	continueAt(store.Oldest())
	h.store = store
	return &h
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

// largestRevision returns the size of the largest revision.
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
	for range b.events(r.Span, r.from) {
		return true
	}
	return false
}

// lag returns how far behind a watch is: the size of its next maxComparedEvents events in the backlog, not counting
// their first revision. It is 0 for a watch that was up to date before that revision.
func (b v3Backlog) lag(r read) (bytes int64) {
	for first := range b.events(r.Span, r.from) {
		count := 0
		for e := range b.events(r.Span, first.KV.Mod+1) {
			bytes += e.Size()
			count++
			if count == maxComparedEvents {
				break
			}
		}
		break
	}
	return bytes
}

// reduce returns a backlog with only the events that the given watches need, and the watches whose events did not fit.
// It prefers the watches that are least behind.
func (b v3Backlog) reduce(watches []read) (reduced v3Backlog, dropped []read) {
	watches = slices.DeleteFunc(watches, func(r read) bool { return !b.hasEvents(r) })
	lags := map[*v3Watch]int64{}
	for _, r := range watches {
		lags[r.v3Watch] = b.lag(r)
	}
	slices.SortStableFunc(watches, func(x, y read) int {
		return cmp.Or(cmp.Compare(lags[x.v3Watch], lags[y.v3Watch]), cmp.Compare(y.from, x.from))
	})
	needed := eventSet{events: map[mvcc.Event]bool{}, space: maxV3BacklogBytes + b.largestRevision()}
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
		if kept := part.Select(func(e mvcc.Event) bool { return needed.events[e] }); kept.Size() > 0 {
			reduced = append(reduced, kept)
		}
	}
	return reduced, dropped
}

// eventSet is a set of events with a limited size.
type eventSet struct {
	events map[mvcc.Event]bool
	space  int64 // the bytes that may still be added
	visits int
}

// addAll adds events and returns true. It adds none if they do not fit, or after maxReductionVisits.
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
