package kernel

import (
	"fmt"
	"slices"
)

// eventHistory stores the most recent events, for new and slow watches to replay. The events have consecutive store
// indices, so a lookup by index is O(1).
type eventHistory struct {
	events   []*Event   // oldest first
	size     int        // capacity
	bytes    int64      // total size of the events
	maxBytes int64      // 0 means no limit
	next     StoreIndex // index of the next event
}

func newEventHistory(s Settings, next StoreIndex) *eventHistory {
	return &eventHistory{size: s.HistoryEvents, maxBytes: s.historyBytes(), next: next}
}

// first returns the index of the oldest event, or of the next one if the history is empty.
func (h *eventHistory) first() StoreIndex { return h.next - StoreIndex(len(h.events)) }

func (h *eventHistory) add(e *Event) {
	h.next = e.Index + 1
	h.events = append(h.events, e)
	h.bytes += e.Node.Size() + e.Prev.Size()
	h.trim()
}

// trim drops the oldest events that exceed a limit. The newest event always stays.
func (h *eventHistory) trim() {
	for len(h.events) > h.size || h.maxBytes != 0 && h.bytes > h.maxBytes && len(h.events) > 1 {
		h.bytes -= h.events[0].Node.Size() + h.events[0].Prev.Size()
		h.events[0] = nil
		h.events = h.events[1:]
	}
}

// list returns a copy of the events, oldest first.
func (h *eventHistory) list() []*Event { return slices.Clone(h.events) }

// resize changes the limits and keeps the newest events that fit.
func (h *eventHistory) resize(s Settings) {
	h.size = s.HistoryEvents
	h.maxBytes = s.historyBytes()
	h.trim()
}

func (h *eventHistory) replay(since StoreIndex, f func(*Event) bool) *Error {
	first := h.first()
	if since < first {
		return &Error{
			Code:  CodeEventCleared,
			Cause: fmt.Sprintf("the requested history has been cleared [%d/%d]", first, since),
			Index: h.next - 1,
		}
	}
	for _, e := range h.events[min(since-first, StoreIndex(len(h.events))):] {
		if !f(e) {
			break
		}
	}
	return nil
}
