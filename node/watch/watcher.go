package watch

import (
	"slices"
	"strings"
	"sync"

	"holdfast/kernel"
)

// Receiver takes the events of a [Watcher]. In package httpd it is the connection of a client.
type Receiver interface {
	// Receive gets events in order, oldest first. ended says that the watch has ended and nothing
	// more will come, for one of these reasons:
	//
	//   - It was a long poll, and events contains its event.
	//   - The client read so slowly that the next events are no longer in the event history.
	//   - This member has installed a snapshot, or it stops.
	//
	// A Watcher never makes two calls at the same time. A call has at most chunkBytes of events, or
	// one event. The receiver may clear the slice, but not keep it.
	//
	// Unless mayWait is set, Receive delays other watches and must not block. If it cannot finish
	// without blocking, it returns false. Then it is called again with the same events and mayWait.
	Receive(events []*SharedEvent, ended, mayWait bool) (done bool)
}

// Watcher is one watch. It selects the events and queues them until its [Receiver] takes them.
type Watcher struct {
	path      string
	recursive bool
	dirOnly   bool // skip events that show a key at path
	stream    bool // false for a long poll, which ends with its first event
	listed    bool // guarded by the hub's lock
	// next is a store index. Events from there on come from the hub or, while readsHistory is set,
	// from the event history. Guarded by the hub's lock.
	next kernel.StoreIndex
	hub  *Hub
	// allowed is that of Watch.
	allowed func(*kernel.Access) bool

	// Index, LogIndex and Term are the store index, the raft log index and the raft term when the watch began.
	// They are for the headers of the answer.
	Index    kernel.StoreIndex
	LogIndex kernel.LogIndex
	Term     uint64

	mu           sync.Mutex
	queue        []*SharedEvent
	first        [1]*SharedEvent // memory for a queue of one event
	to           Receiver        // nil before Deliver and after the last event
	delivering   bool            // a goroutine delivers the queue
	ended        bool
	readsHistory bool // it reads the event history, and gets nothing from the hub
	begun        bool // Take or Deliver was called: from now on trimQueues may empty the queue
}

// Request describes a watch.
type Request struct {
	// Path is the key or directory to watch. With a trailing slash, events for a key of that name are skipped.
	Path      string
	Recursive bool
	// Stream is false for a long poll, which ends with its first event.
	Stream bool
	// Since is the store index of the first event, or 0 for the next event.
	Since kernel.StoreIndex
	// Allowed authorizes the watch while authentication is enabled. It is called at the start, after each change of
	// users, roles or tokens, and when a token expires. It must not block. Nil denies access.
	Allowed func(*kernel.Access) bool
}

// Watch starts a watch. It returns a *kernel.Error with code 401 if the requested events are no longer in the event
// history, ErrForbidden, ErrTooManyWatchers or ErrClosed. A watch that loses its permission later ends without an error.
//
// If authorized is set, another member has already authorized the delivery of past events.
func (h *Hub) Watch(q Request, authorized bool) (*Watcher, error) {
	k := h.store.Acquire()
	defer h.store.Release()
	w := &Watcher{
		path: q.Path, recursive: q.Recursive, stream: q.Stream, hub: h, allowed: q.Allowed,
		Index: k.Index(), LogIndex: k.AppliedIndex(), Term: h.term(), next: k.Index() + 1,
	}
	if q.Path != "/" {
		w.path, w.dirOnly = strings.CutSuffix(q.Path, "/")
	}
	if !authorized && !w.isAllowed(k.Access()) {
		return nil, ErrForbidden
	}
	w.queue = w.first[:0]
	if q.Since != 0 {
		w.next = q.Since
	}
	if w.next <= w.Index {
		if err := w.readEvents(k, replayBytes); err != nil {
			return nil, err
		}
	}
	if w.ended {
		return w, nil
	}
	if err := h.add(w, k.Access()); err != nil {
		return nil, err
	}
	return w, nil
}

func (w *Watcher) matches(e *kernel.Event) bool {
	if !e.Matches(w.path, w.recursive) {
		return false
	}
	return !w.dirOnly || e.Node.Path != w.path || e.Node.Dir && (e.Prev == nil || e.Prev.Dir)
}

func (w *Watcher) isAllowed(a *kernel.Access) bool {
	return !a.Enabled || w.allowed != nil && w.allowed(a)
}

// push queues an event. If a delivery has to be started, push adds the watcher to the hub's
// deliverable ones. It returns false if the watcher needs no further events. The hub's lock is
// held.
func (w *Watcher) push(shared *SharedEvent) (more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended || w.readsHistory {
		return !w.ended
	}
	if len(w.queue) >= MaxQueuedEvents {
		w.readHistoryFrom(shared.Index)
		return true
	}
	w.hub.countQueued(shared)
	w.queue = append(w.queue, shared)
	w.ended = !w.stream
	if w.startDelivery() {
		w.hub.deliverable = append(w.hub.deliverable, w)
	}
	return !w.ended
}

// wake starts a goroutine that delivers, unless one does. mu is held.
func (w *Watcher) wake() {
	if w.startDelivery() {
		go deliver([]*Watcher{w})
	}
}

// startDelivery reports whether the caller has to start the delivery. mu is held.
func (w *Watcher) startDelivery() bool {
	if w.to == nil || w.delivering {
		return false
	}
	w.delivering = true
	return true
}

// deliver delivers to several watchers in turns, so that none with many events delays the others.
func deliver(watchers []*Watcher) {
	for len(watchers) > 0 {
		watchers = slices.DeleteFunc(watchers, func(w *Watcher) bool { return !w.deliver() })
	}
}

// chunk contains the arguments of one call of Receive.
type chunk struct {
	to     Receiver // nil if the watcher was closed
	events []*SharedEvent
	ended  bool
}

func (c *chunk) empty() bool { return len(c.events) == 0 && !c.ended }

// deliver delivers one chunk and reports whether there is more. It never blocks: for a receiver that has to wait it
// starts a goroutine.
func (w *Watcher) deliver() (more bool) {
	c := w.nextChunk()
	if c.to != nil && !c.empty() && !c.to.Receive(c.events, c.ended, false) {
		go w.deliverWaiting(c)
		return false
	}
	return w.afterChunk(c)
}

func (w *Watcher) deliverWaiting(c chunk) {
	for c.to != nil {
		if !c.empty() {
			c.to.Receive(c.events, c.ended, true)
		}
		if !w.afterChunk(c) {
			return
		}
		c = w.nextChunk()
	}
	w.afterChunk(c)
}

func (w *Watcher) nextChunk() chunk {
	w.refill()
	w.mu.Lock()
	defer w.mu.Unlock()
	to := w.to
	events, ended := w.takeQueued()
	if ended {
		w.to = nil
	}
	return chunk{to, events, ended}
}

// takeQueued takes the events of one chunk from the queue. ended reports that they are the last. mu is held.
func (w *Watcher) takeQueued() (events []*SharedEvent, ended bool) {
	n, size := 0, 0
	for n < len(w.queue) && (n == 0 || size+w.queue[n].size() <= chunkBytes) {
		size += w.queue[n].size()
		n++
	}
	if events = w.queue[:n:n]; n == len(w.queue) {
		events, w.queue = w.queue, nil
	} else {
		w.queue = w.queue[n:]
	}
	return events, w.ended && len(w.queue) == 0
}

// afterChunk is called after a chunk was received. It reuses the memory of the chunk for the queue,
// and reports whether there is more to deliver. If not, the delivery ends.
func (w *Watcher) afterChunk(c chunk) (more bool) {
	clear(c.events)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queue == nil && cap(c.events) <= keptQueueEvents {
		w.queue = c.events[:0]
	}
	w.delivering = w.to != nil && w.hasMore()
	return w.delivering
}

// hasMore reports whether there is something to deliver. mu is held.
func (w *Watcher) hasMore() bool { return len(w.queue) > 0 || w.ended || w.readsHistory }

// keptQueueEvents is the capacity of the largest queue whose memory is reused.
const keptQueueEvents = 64

func (w *Watcher) end() {
	w.mu.Lock()
	w.ended = true
	w.wake()
	w.mu.Unlock()
}

// Take returns the first events that a new watch already has, from the event history. ended reports
// that the watch has ended with them.
func (w *Watcher) Take() (events []*SharedEvent, ended bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.begun = true
	return w.takeQueued()
}

// Deliver starts to deliver events as they come. It must be called at most once, and not after Take has returned
// ended.
func (w *Watcher) Deliver(to Receiver) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.to, w.begun = to, true
	if w.hasMore() {
		w.wake()
	}
}

// Close ends the watch. A call of Receive may still be running, but no other will follow. Close may be called more
// than once.
func (w *Watcher) Close() {
	w.mu.Lock()
	w.ended, w.to, w.queue = true, nil, nil
	w.mu.Unlock()
	w.hub.remove(w)
}
