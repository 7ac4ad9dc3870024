package watch

import (
	"holdfast/kernel"
)

// A watcher that starts in the past, or whose client does not keep up, reads the kernel's event
// history piece by piece, as fast as its client reads. The history exists anyway. Events that are
// queued for a watcher take additional memory. Without a limit, clients that stop reading could
// make it grow for ever.
const (
	// maxQueuedEventBytes limits the memory of all queued events together. The hub counts the bytes
	// of all events and encoded forms that it produces for watchers. When about this many bytes
	// were produced after a queued event, the event is dropped from the queues, and those watchers
	// read the history. So all queued events are among the last maxQueuedEventBytes, however many
	// watchers share them.
	maxQueuedEventBytes = 16 << 20
	// chunkBytes is how many bytes of events a receiver gets at a time, unless a single event is larger.
	chunkBytes = 64 << 10
	// replayBytes is how much of the history a new watch reads at once. The writes of a busy store
	// may remove the rest from the history before its client has read so far.
	replayBytes = 1 << 20
)

// readHistoryFrom makes a watcher read the event history from an index on, after the events that
// are queued for it. The hub's lock and mu are held.
func (w *Watcher) readHistoryFrom(index kernel.StoreIndex) {
	w.next, w.readsHistory = index, true
	w.hub.lagged++
}

// trimQueues enforces maxQueuedEventBytes. It checks all watchers, so it does not run for every
// event. The lock is held.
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

// oldestQueuedDistance returns the number of bytes that were produced since the oldest queued
// event. The lock is held.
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

// refill reads more events if the queue is empty and the watcher reads the history.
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
		w.ended = true // when the client resumes from its last index, it gets the error
	}
}

// readEvents queues events from the history, up to a number of bytes, but at least one. Events
// after the end of the history come from the hub. None can come in between, since the caller holds
// the lock of the state. The caller also holds the hub's lock and mu, unless the watcher is new and
// nobody else knows it.
func (w *Watcher) readEvents(k *kernel.State, maxBytes int) *kernel.Error {
	size := 0
	w.readsHistory = false
	err := k.Replay(w.next, func(e *kernel.Event) bool {
		if w.matches(e) {
			shared := &SharedEvent{Event: e, producedBytes: &w.hub.producedBytes}
			if size += shared.size(); size > maxBytes && len(w.queue) > 0 {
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
