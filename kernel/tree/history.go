package tree

import "slices"

// minGarbageBytes is the size of dropped events that a history may always keep in memory; see History.trim.
const minGarbageBytes = 1 << 20

// HistoryLimits bound a [History]. The newest event stays even if it exceeds Bytes.
type HistoryLimits struct {
	Events int
	// Bytes limits the total Node.Size of the events. 0 means no limit.
	Bytes int64
}

// History is the ring of the most recent events, which watches read. The events have consecutive indices.
//
// It is not safe for concurrent use, but a [History.Copy] can be read concurrently while the original changes.
type History struct {
	events  []*Event // oldest first; elements are never overwritten, because copies share them
	last    Index
	size    int64 // total size of events
	garbage int64 // total size of the dropped events that the array behind events still refers to
	limits  HistoryLimits
}

// NewHistory returns an empty history whose first event will follow the index last.
func NewHistory(limits HistoryLimits, last Index) History { return History{limits: limits, last: last} }

// Copy returns an independent copy in O(1), without allocating.
func (h *History) Copy() History {
	c := *h
	c.events = slices.Clip(h.events)
	return c
}

// First returns the index of the oldest event, or Last()+1 if the history is empty.
func (h *History) First() Index { return h.last + 1 - Index(len(h.events)) }

// Last returns the index of the last change, even if the history is empty.
func (h *History) Last() Index { return h.last }

// Len returns the number of events.
func (h *History) Len() int { return len(h.events) }

// Size returns the total size of the events, in bytes.
func (h *History) Size() int64 { return h.size }

// Limits returns the current limits.
func (h *History) Limits() HistoryLimits { return h.limits }

// All returns the events, oldest first. The caller must not modify the result.
func (h *History) All() []*Event { return slices.Clip(h.events) }

// Since returns the events from an index on in O(1), or false if the index is less than First. The result is empty if
// the index is greater than Last. The caller must not modify it.
func (h *History) Since(index Index) ([]*Event, bool) {
	first := h.First()
	if index < first {
		return nil, false
	}
	skip := min(index-first, Index(len(h.events)))
	return h.All()[skip:], true
}

// Add appends an event, and drops the oldest ones that then exceed the limits. Unless the history is empty, the event's
// index must be Last()+1.
func (h *History) Add(e *Event) {
	if len(h.events) == cap(h.events) {
		h.garbage = 0 // append moves the events to a new array
	}
	h.events = append(h.events, e)
	h.last = e.Index
	h.size += e.size()
	h.trim()
}

// SetLimits changes the limits, and keeps the newest events that fit.
func (h *History) SetLimits(limits HistoryLimits) {
	h.limits = limits
	h.trim()
}

// trim drops the oldest events that exceed a limit. Freeing them requires copying the remaining ones, so it is deferred
// until it frees a fraction of the history. This makes the amortized cost per event constant.
func (h *History) trim() {
	for h.exceedsLimits() {
		dropped := h.events[0].size()
		h.events = h.events[1:]
		h.size -= dropped
		h.garbage += dropped
	}
	if h.garbage > minGarbageBytes+h.size/4 {
		h.events = slices.Clone(h.events)
		h.garbage = 0
	}
}

func (h *History) exceedsLimits() bool {
	if len(h.events) > h.limits.Events {
		return true
	}
	return h.limits.Bytes != 0 && h.size > h.limits.Bytes && len(h.events) > 1
}
