package watch

import (
	"holdfast/kernel"
	"holdfast/kernel/tree"
)

// A watcher that starts at a past index, or whose client falls behind, reads the kernel's event history in chunks at
// the client's pace. Unlike queued events, the history uses no additional memory. Queues must be bounded, or clients
// that stop reading could exhaust memory.
const (
	// maxQueuedEventBytes limits the total memory of queued events. The hub counts the bytes of all events and
	// encodings that it produces. Once about this many bytes have been produced after a queued event, the event is
	// dropped, and its watchers fall back to the history. The bound is thus independent of the number of watchers.
	maxQueuedEventBytes = 16 << 20
	// chunkBytes limits the size of the events passed to one Receive call, unless a single event is larger.
	chunkBytes = 64 << 10
	// replayBytes limits how much history a new watch copies initially. On a busy store, the rest may be evicted before
	// the client reads it.
	replayBytes = 1 << 20
)

// readHistoryFrom switches a watcher to the event history, starting at index once its queue is drained. The caller must
// hold the hub's lock and mu.
func (w *Watcher) readHistoryFrom(index tree.Index) {
	w.next = index
	w.readsHistory = true
	w.hub.lagged++
}

// trimQueues enforces maxQueuedEventBytes. It scans all watchers, so the work is amortized over many events. The caller
// must hold mu.
func (h *Hub) trimQueues() {
	produced := h.producedBytes.Load()
	if produced-h.trimmedAfterBytes < maxQueuedEventBytes/8 {
		return
	}
	h.trimmedAfterBytes = produced
	h.watchers.Scan(func(_ string, list []*Watcher) bool {
		for _, w := range list {
			w.mu.Lock()
			if w.begun && len(w.queue) > 0 && produced-w.queue[0].queuedAfterBytes > maxQueuedEventBytes*7/8 {
				w.readHistoryFrom(w.queue[0].Index)
				w.queue = nil
			}
			w.mu.Unlock()
		}
		return true
	})
}

// oldestQueuedDistance returns the number of bytes produced since the oldest queued event. The caller must hold mu.
func (h *Hub) oldestQueuedDistance() (bytes uint64) {
	produced := h.producedBytes.Load()
	h.watchers.Scan(func(_ string, list []*Watcher) bool {
		for _, w := range list {
			w.mu.Lock()
			if len(w.queue) > 0 {
				bytes = max(bytes, uint64(produced-w.queue[0].queuedAfterBytes))
			}
			w.mu.Unlock()
		}
		return true
	})
	return bytes
}

// refill loads the next chunk from the history if the watcher is lagging and its queue is empty.
func (w *Watcher) refill() {
	w.mu.Lock()
	due := w.readsHistory && !w.ended && len(w.queue) == 0
	w.mu.Unlock()
	if due {
		w.hub.readHistory(w)
	}
}

// readHistory reads the next chunk of events from the history for a watcher.
func (h *Hub) readHistory(w *Watcher) {
	k := h.store.Acquire()
	defer h.store.Release()
	h.mu.Lock()
	defer h.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return
	}
	if err := w.readEvents(k, chunkBytes); err != nil {
		w.ended = true // the client receives the error when it resumes from its last index
	}
}

// readEvents queues up to maxBytes of events from the history, and at least one if any match. Later events come from
// the hub. The caller must hold the store lock, which prevents a gap between the two, and also the hub's lock and mu
// unless the watcher is not yet shared.
func (w *Watcher) readEvents(k *kernel.State, maxBytes int) *kernel.Error {
	size := 0
	w.readsHistory = false
	err := k.Replay(w.next, func(e *tree.Event) bool {
		if w.matches(e) {
			shared := &SharedEvent{Event: e, producedBytes: &w.hub.producedBytes}
			size += shared.size()
			if size > maxBytes && len(w.queue) > 0 {
				w.readsHistory = true
				return false
			}
			w.hub.countQueued(shared)
			w.queue = append(w.queue, shared)
			w.ended = !w.stream
		}
		w.next = e.Index + 1
		return w.stream || !w.ended
	})
	if !w.readsHistory {
		w.next = k.Index() + 1
	}
	return err
}
