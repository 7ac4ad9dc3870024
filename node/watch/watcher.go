package watch

import (
	"slices"
	"strings"
	"sync"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"
)

// Receiver consumes the events of a [Watcher], typically by writing them to a client connection.
type Receiver interface {
	// Receive is called with events in order. ended marks the final call, which happens when:
	//
	//   - the watch is a long poll, and events contains its event;
	//   - the client is so slow that the next events have left the event history;
	//   - the client has lost its permission; or
	//   - this member has installed a snapshot, has restored an archive, or is stopping.
	//
	// Calls for one Watcher are never concurrent. Each delivers at most chunkBytes of events, or a single event. The
	// receiver may clear the slice, but must not retain it.
	//
	// Unless mayWait is set, Receive must not block, because that would delay other watches. It returns false if it
	// would block, and is then called again with the same events and mayWait set.
	Receive(events []*SharedEvent, ended, mayWait bool) (done bool)
}

// Watcher is a single watch. It filters events and queues them for its [Receiver].
type Watcher struct {
	path      string
	recursive bool
	dirOnly   bool // skip events for a non-directory key at path
	stream    bool // false for a long poll, which ends with its first event
	listed    bool // registered in Hub.watchers; guarded by the hub's lock
	// next is the store index of the next event, which comes from the hub or, while readsHistory is set, from the event
	// history. It is guarded by the hub's lock.
	next tree.Index
	hub  *Hub
	// allowed authorizes the watch; see Request.Allowed.
	allowed func(*access.Access) bool

	// Index, LogIndex and Term are the store index, raft log index and raft term at the start of the watch, for use in
	// response headers.
	Index    tree.Index
	LogIndex kernel.LogIndex
	Term     uint64

	mu           sync.Mutex
	queue        []*SharedEvent
	first        [1]*SharedEvent // inline storage for a single-event queue
	to           Receiver        // nil before Deliver and after the last event
	delivering   bool            // a goroutine is draining the queue
	ended        bool
	readsHistory bool // events come from the event history instead of the hub
	begun        bool // Take or Deliver was called, so trimQueues may empty the queue
}

// Request describes a watch.
type Request struct {
	// Path is the key or directory to watch. With a trailing slash, events for a key of that name are skipped.
	Path      string
	Recursive bool
	// Stream is false for a long poll, which ends with its first event.
	Stream bool
	// Since is the store index of the first event, or 0 for the next event.
	Since tree.Index
	// Allowed authorizes the watch while authentication is enabled. It is called at the start, after each change of
	// users, roles or tokens, and when a token expires. It must not block. Nil denies access.
	Allowed func(*access.Access) bool
}

// Watch starts a watch. It returns a *kernel.Error with code 401 if the requested events are no longer in the event
// history, ErrForbidden, ErrTooManyWatchers or ErrClosed. A watch that loses its permission later ends without an
// error.
func (h *Hub) Watch(q Request) (*Watcher, error) {
	k := h.store.Acquire()
	defer h.store.Release()
	w := &Watcher{
		path: q.Path, recursive: q.Recursive, stream: q.Stream, hub: h, allowed: q.Allowed,
		Index: k.Index(), LogIndex: k.AppliedIndex(), Term: h.term(), next: k.Index() + 1,
	}
	if q.Path != "/" {
		w.path, w.dirOnly = strings.CutSuffix(q.Path, "/")
	}
	if !w.isAllowed(k.Access()) {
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

func (w *Watcher) matches(e *tree.Event) bool {
	if !e.Matches(w.path, w.recursive) {
		return false
	}
	return !w.dirOnly || e.Node.Path != w.path || e.Node.Dir && (e.Prev == nil || e.Prev.Dir)
}

func (w *Watcher) isAllowed(a *access.Access) bool {
	return !a.Enabled || w.allowed != nil && w.allowed(a)
}

// push queues an event, and adds the watcher to Hub.deliverable if no delivery is running. It returns false if the
// watcher needs no further events. The caller must hold the hub's lock.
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

// wake starts a delivery goroutine unless one is running. The caller must hold mu.
func (w *Watcher) wake() {
	if w.startDelivery() {
		go deliver([]*Watcher{w})
	}
}

// startDelivery marks the watcher as delivering, and reports whether the caller must start the delivery. The caller
// must hold mu.
func (w *Watcher) startDelivery() bool {
	if w.to == nil || w.delivering {
		return false
	}
	w.delivering = true
	return true
}

// deliver serves the watchers round-robin, so that a large backlog does not delay the other watchers.
func deliver(watchers []*Watcher) {
	for len(watchers) > 0 {
		watchers = slices.DeleteFunc(watchers, func(w *Watcher) bool { return !w.deliver() })
	}
}

// chunk holds the arguments for one call to Receive.
type chunk struct {
	to     Receiver // nil if the watcher was closed
	events []*SharedEvent
	ended  bool
}

func (c *chunk) empty() bool { return len(c.events) == 0 && !c.ended }

// deliver delivers one chunk and reports whether more remain. If the receiver would block, delivery continues in a new
// goroutine.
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
	return chunk{to: to, events: events, ended: ended}
}

// takeQueued dequeues one chunk of events. ended reports whether it is the final chunk. The caller must hold mu.
func (w *Watcher) takeQueued() (events []*SharedEvent, ended bool) {
	n, size := 0, 0
	for n < len(w.queue) && (n == 0 || size+w.queue[n].size() <= chunkBytes) {
		size += w.queue[n].size()
		n++
	}
	events = w.queue[:n:n]
	if n == len(w.queue) {
		events = w.queue
		w.queue = nil
	} else {
		w.queue = w.queue[n:]
	}
	return events, w.ended && len(w.queue) == 0
}

// afterChunk recycles a delivered chunk's buffer, and reports whether there is more to deliver. If not, it marks the
// delivery as finished.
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

// hasMore reports whether there is anything to deliver. The caller must hold mu.
func (w *Watcher) hasMore() bool { return len(w.queue) > 0 || w.ended || w.readsHistory }

// keptQueueEvents is the maximum capacity of a queue buffer that is reused.
const keptQueueEvents = 64

func (w *Watcher) end() {
	w.mu.Lock()
	w.ended = true
	w.wake()
	w.mu.Unlock()
}

// Take dequeues the first chunk of events that a new watch has replayed from the event history. ended reports whether
// they complete the watch.
func (w *Watcher) Take() (events []*SharedEvent, ended bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.begun = true
	return w.takeQueued()
}

// Deliver starts delivering events to the receiver. It must be called at most once, and not after Take has returned
// ended.
func (w *Watcher) Deliver(to Receiver) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.to = to
	w.begun = true
	if w.hasMore() {
		w.wake()
	}
}

// Close stops the watch. A call to Receive may still be in progress, but no new call is made. Close is idempotent.
func (w *Watcher) Close() {
	w.mu.Lock()
	w.ended = true
	w.to = nil
	w.queue = nil
	w.mu.Unlock()
	w.hub.remove(w)
}
