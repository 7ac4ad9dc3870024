package watch

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/sorted"
	"holdfast/kernel/tree"
	"holdfast/node/internal/wait"
)

// Errors returned by [Hub.Watch].
var (
	// ErrTooManyWatchers means that MaxWatchers watchers are already waiting.
	ErrTooManyWatchers = errors.New("too many watchers")
	// ErrForbidden means that Request.Allowed denied the watch.
	ErrForbidden = errors.New("insufficient credentials")
	// ErrClosed means that the hub no longer accepts watches.
	ErrClosed = errors.New("the watch hub is closed")
)

// Store provides the state whose events are published.
type Store interface {
	// Acquire returns the state, and blocks changes to it until Release.
	Acquire() *kernel.State
	Release()
}

// Hub limits.
const (
	// MaxWatchers is the maximum number of waiting watchers per member.
	MaxWatchers = 65536
	// MaxQueuedEvents limits the queue of one watcher. Beyond it, the watcher falls back to the event history; see
	// history.go.
	MaxQueuedEvents = 1024
	// maxHubQueue limits the events awaiting dispatch. A full queue blocks the apply loop, so that no event is lost.
	maxHubQueue = 8192
	// deliverGroup is the number of watchers served by one delivery goroutine.
	deliverGroup = 64
)

// Hub delivers events to watchers:
//
//	apply loop -> hub.queue -> Watcher.queue -> Receiver
//
// A lagging watcher reads the kernel's event history instead. Publish queues events in index order.
// A separate goroutine matches them against the watchers, so that the number of watchers does not
// slow down the apply loop.
//
// Each watcher receives events starting at Watcher.next from the hub, and earlier events from the
// history. The history is read under the store lock, so no event is missed or duplicated.
type Hub struct {
	store Store
	term  func() uint64

	mu                sync.Mutex
	watchers          sorted.Map[string, []*Watcher] // keyed by path
	count             int                            // total number of watchers
	deliverable       []*Watcher                     // watchers with events to deliver; only the hub's goroutine uses it
	rejected          uint64                         // watches rejected because of MaxWatchers
	lagged            uint64                         // number of fallbacks to the event history
	ended             bool
	expiry            tokenExpiry
	producedBytes     atomic.Int64 // cumulative size of the events and encodings produced for watchers
	trimmedAfterBytes int64        // value of producedBytes when trimQueues last ran

	queueMu sync.Mutex
	notFull sync.Cond // uses queueMu
	queue   []*tree.Event
	closed  bool
	wake    chan struct{}
	done    chan struct{}
}

// NewHub starts a hub for the events of a store. term returns the current raft term. Call [Hub.Close] to stop it.
func NewHub(store Store, term func() uint64) *Hub {
	h := &Hub{
		watchers: sorted.NewMap[string, []*Watcher](),
		store:    store,
		term:     term,
		wake:     make(chan struct{}, 1),
		done:     make(chan struct{}),
	}
	h.notFull.L = &h.queueMu
	go h.run()
	return h
}

// endWatchers is a nil sentinel that PublishReset queues to terminate all watches.
var endWatchers *tree.Event

// PublishReset queues events, and terminates all watches after their delivery. Call it when an archive has replaced the
// store, because these events are then no longer in the history.
func (h *Hub) PublishReset(events []*tree.Event) { h.Publish(append(events, endWatchers)) }

// Publish queues events for dispatch. It blocks while the queue is full.
func (h *Hub) Publish(events []*tree.Event) {
	if len(events) == 0 {
		return
	}
	h.queueMu.Lock()
	for len(h.queue) > maxHubQueue && !h.closed {
		h.notFull.Wait()
	}
	h.queue = append(h.queue, events...)
	h.queueMu.Unlock()
	wait.Signal(h.wake)
}

func (h *Hub) run() {
	defer close(h.done)
	var batch []*tree.Event
	for {
		h.queueMu.Lock()
		batch, h.queue = h.queue, batch[:0]
		closed := h.closed
		h.notFull.Broadcast()
		h.queueMu.Unlock()
		// Release mu after each event, because a new watcher waits for mu while holding the store lock, which blocks
		// the apply loop.
		for i, e := range batch {
			if e == endWatchers {
				h.deliver()
				h.EndAll(false)
				continue
			}
			h.mu.Lock()
			if h.count > 0 {
				h.dispatch(e)
				h.trimQueues()
			}
			h.mu.Unlock()
			if i%deliverGroup == deliverGroup-1 || len(h.deliverable) >= deliverGroup {
				h.deliver()
			}
		}
		h.deliver()
		if closed {
			return
		}
		clear(batch)
		if len(batch) == 0 {
			<-h.wake
		}
	}
}

// deliver starts one goroutine per group of deliverable watchers. A goroutine per watcher would cost more than the
// delivery itself.
func (h *Hub) deliver() {
	for group := range slices.Chunk(h.deliverable, deliverGroup) {
		go deliver(slices.Clone(group))
	}
	clear(h.deliverable)
	h.deliverable = h.deliverable[:0]
}

// dispatch offers an event to the watchers of its path, of every ancestor and, if a directory was removed, of every
// descendant. Event.Matches does the final filtering.
func (h *Hub) dispatch(e *tree.Event) {
	if e.Node == nil || e.Refresh {
		return
	}
	shared := &SharedEvent{Event: e, producedBytes: &h.producedBytes}
	path := e.Node.Path
	h.notify(path, shared)
	for i := len(path) - 1; i > 0; i-- {
		if path[i] == '/' {
			h.notify(path[:i], shared)
		}
	}
	if path != "/" {
		h.notify("/", shared)
	}
	if e.Action.Removes() && e.Node.Dir {
		for _, below := range h.pathsBelow(path) {
			h.notify(below, shared)
		}
	}
}

func (h *Hub) pathsBelow(dir string) []string {
	var paths []string
	h.watchers.Ascend(dir+"/", func(path string, _ []*Watcher) bool {
		if !tree.Below(path, dir) {
			return false
		}
		paths = append(paths, path)
		return true
	})
	return paths
}

func (h *Hub) notify(path string, shared *SharedEvent) {
	list, ok := h.watchers.Get(path)
	if !ok {
		return
	}
	kept := list[:0]
	for _, w := range list {
		if shared.Index >= w.next && w.matches(shared.Event) && !w.push(shared) {
			w.listed = false
			h.count--
			continue
		}
		kept = append(kept, w)
	}
	clear(list[len(kept):])
	h.keep(path, kept)
}

func (h *Hub) keep(path string, list []*Watcher) {
	if len(list) == 0 {
		h.watchers.Delete(path)
		return
	}
	h.watchers.Set(path, list)
}

// add registers a watcher. a holds the current permissions.
func (h *Hub) add(w *Watcher, a *access.Access) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended {
		return ErrClosed
	}
	if h.count >= MaxWatchers {
		h.rejected++
		return ErrTooManyWatchers
	}
	if w.allowed != nil && !w.isAllowed(a) { // recheck: a token may have expired since Watch checked it
		return ErrForbidden
	}
	list, _ := h.watchers.Get(w.path)
	h.watchers.Set(w.path, append(list, w))
	w.listed = true
	h.count++
	h.trimQueues()
	if h.expiry.access != a {
		h.scheduleExpiry(a)
	}
	return nil
}

func (h *Hub) remove(w *Watcher) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unlist(w)
}

// unlist removes a watcher from the index. The caller must hold mu.
func (h *Hub) unlist(w *Watcher) {
	if !w.listed {
		return
	}
	w.listed = false
	list, _ := h.watchers.Get(w.path)
	if i := slices.Index(list, w); i >= 0 {
		h.count--
		h.keep(w.path, slices.Delete(list, i, i+1))
	}
}

// Stats describes the load on a hub.
type Stats struct {
	// Watchers is the number of waiting watchers. Rejected counts the watches rejected because of MaxWatchers.
	Watchers, Rejected uint64
	// Lagged counts how often a slow watcher had to fall back to the event history.
	Lagged uint64
	// QueuedBytes is the total size of the events produced since the oldest event still queued for any watcher.
	QueuedBytes, QueuedBytesLimit uint64
	// Pending is the number of published events that the hub has not dispatched yet.
	Pending, PendingLimit uint64
}

// Stats returns the hub's current queue sizes and counters.
func (h *Hub) Stats() Stats {
	h.mu.Lock()
	s := Stats{
		Watchers: uint64(h.count), Rejected: h.rejected, Lagged: h.lagged,
		QueuedBytes: h.oldestQueuedDistance(), QueuedBytesLimit: maxQueuedEventBytes, PendingLimit: maxHubQueue,
	}
	h.mu.Unlock()
	h.queueMu.Lock()
	defer h.queueMu.Unlock()
	s.Pending = uint64(len(h.queue))
	return s
}

// Len returns the number of waiting watchers.
func (h *Hub) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count
}

// EndAll terminates all watches without an error. It is called after a restore, since watchers would miss events, and
// with final set at shutdown.
func (h *Hub) EndAll(final bool) {
	h.mu.Lock()
	h.ended = h.ended || final
	h.watchers.Scan(func(_ string, list []*Watcher) bool {
		for _, w := range list {
			w.listed = false
			w.end()
		}
		return true
	})
	h.watchers.Clear()
	h.count = 0
	h.mu.Unlock()
}

// AccessChanged terminates the watches that the new permissions no longer allow.
func (h *Hub) AccessChanged(a *access.Access) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endForbidden(a)
}

// endForbidden terminates the watches that have lost their permission, without an error. The caller must hold mu.
func (h *Hub) endForbidden(a *access.Access) {
	h.scheduleExpiry(a)
	var ended []*Watcher
	h.watchers.Scan(func(_ string, list []*Watcher) bool {
		for _, w := range list {
			if !w.isAllowed(a) {
				ended = append(ended, w)
			}
		}
		return true
	})
	for _, w := range ended {
		h.unlist(w)
		w.end()
	}
}

// Close terminates all watches and stops the hub. It may be called more than once.
func (h *Hub) Close() {
	h.EndAll(true)
	h.queueMu.Lock()
	h.closed = true
	h.notFull.Broadcast()
	h.queueMu.Unlock()
	wait.Signal(h.wake)
	<-h.done
}
