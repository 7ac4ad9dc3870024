package watch

import (
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/wait"
)

// Suspend releases the history, which keeps the store's values in memory. Watches remain open, but receive nothing until
// [V3Hub.Publish] provides a history that is at least as new. They then continue if it has their next events.
func (h *V3Hub) Suspend() {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := h.match() // the unmatched events are about to be released
	h.suspended = true

	h.updateMu.Lock()
	defer h.updateMu.Unlock()
	empty := last.nextEpoch(last.store.Compacted)
	empty.store = mvcc.NewAt(last.store.Revision, last.store.Compacted).History()
	empty.suspended = true
	h.latest.Store(&empty)
}

// wakeIfResumed wakes all streams once a history has ended a suspension. The caller must hold mu.
func (h *V3Hub) wakeIfResumed(history *v3History) {
	if !h.suspended || history.suspended {
		return
	}
	h.suspended = false
	for _, w := range h.index.all() {
		wait.Signal(w.stream.ready)
	}
}
