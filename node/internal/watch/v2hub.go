package watch

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/sorted"
	"holdfast/kernel/tree"
	"holdfast/node/internal/wait"
)

// Errors returned by [V2Hub.Watch].
var (
	// ErrForbidden means that V2Request.Allowed denied the watch.
	ErrForbidden = errors.New("insufficient credentials")
	// ErrClosed means that the hub no longer accepts watches.
	ErrClosed = errors.New("the watch hub is closed")
)

// maxUnmatchedEvents limits the published events that wait for the hub's goroutine. Beyond it, the apply loop
// matches them itself.
const maxUnmatchedEvents = 8192

// V2Hub tracks the v2 watches of a member. Its methods are safe for concurrent use, but Publish and Reset must be
// called by one goroutine at a time.
type V2Hub struct {
	changed     chan struct{}
	bufferShift uint // see Limits

	// publishedMu lets the apply loop publish while the hub is matching. It is acquired after mu.
	publishedMu sync.Mutex
	published   update

	// mu guards the fields below, and the watchers.
	mu       sync.Mutex
	history  v2History // all of its events have been matched against the watchers
	logIndex kernel.LogIndex
	access   *access.Access // the users, roles and tokens that the watchers were checked against
	cache    eventCache
	spare    []*tree.Event // an empty buffer for published.events
	byPath   sorted.Map[string, *pathWatchers]
	expiry   tokenExpiry
	closed   bool
	// completed is a reusable buffer for markWatchers.
	completed []*Watcher

	waiting int // watchers that accept further events
	pending int // watchers with unread events
	behind  int // watchers with unread events in the backlog

	lagged uint64 // see V2Stats
}

// update is the latest state of the store, with the events that have not been matched yet.
type update struct {
	events   []*tree.Event
	history  tree.History
	logIndex kernel.LogIndex
	access   *access.Access
}

// pathWatchers holds the watchers of one path: long polls until their event, and streams until they have read their
// last.
type pathWatchers struct{ list[*Watcher] }

// NewV2Hub returns a hub for a store. The caller must start [V2Hub.Run].
func NewV2Hub(k *kernel.State, limits Limits) *V2Hub {
	h := &V2Hub{
		changed:     make(chan struct{}, 1),
		bufferShift: limits.BufferShift,
		cache:       eventCache{bufferShift: limits.BufferShift},
		byPath:      sorted.NewMap[string, *pathWatchers](),
	}
	h.Reset(k, nil)
	return h
}

// Publish makes the store's state available to watches. events are all events since the previous call. If users, roles
// or tokens have changed, the watches that lost their permission end before these events. The store must not change
// during the call.
func (h *V2Hub) Publish(k *kernel.State, events []*tree.Event) {
	accessChanged := k.Access() != h.published.access // needs no lock, because only this goroutine writes the field
	if accessChanged {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.match()
		h.endForbidden(k.Access())
		h.setPublished(k, events)
		return
	}

	unmatched := h.setPublished(k, events)
	if unmatched > maxUnmatchedEvents {
		// The hub's goroutine has fallen behind. Do its work here, to bound the queue.
		h.mu.Lock()
		defer h.mu.Unlock()
		h.match()
	}
}

// setPublished stores an update for the hub's goroutine, and returns the number of unmatched events.
func (h *V2Hub) setPublished(k *kernel.State, events []*tree.Event) int {
	h.publishedMu.Lock()
	defer h.publishedMu.Unlock()
	published := &h.published
	history := k.History()
	// Wake the hub's goroutine only if events were added or evicted.
	if len(events) > 0 || history.First() != published.history.First() {
		wait.Signal(h.changed)
	}
	published.events = append(published.events, events...)
	published.history = history
	published.logIndex = k.AppliedIndex()
	published.access = k.Access()
	return len(published.events)
}

// Reset is like Publish for a store that a snapshot or an archive has replaced. Watches would miss changes, so they all
// end without an error, after lastEvents, the unpublished events of the previous store.
func (h *V2Hub) Reset(k *kernel.State, lastEvents []*tree.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.match()
	h.endForbidden(k.Access())

	lastIndex := h.history.store.Last()
	if len(lastEvents) > 0 {
		lastIndex = lastEvents[len(lastEvents)-1].Index
	}
	// Advancing to an empty history evicts all events, which moves the unread ones to the backlog.
	emptyHistory := tree.NewHistory(tree.HistoryLimits{}, lastIndex)
	h.advance(lastEvents, emptyHistory)
	h.endAll()

	h.history.epoch++
	h.history.store = k.History()
	h.setPublished(k, nil)
	invariant.Check(h.verify)
}

// Run wakes the watchers that have new events, until stop is closed.
func (h *V2Hub) Run(stop <-chan struct{}) {
	for {
		select {
		case <-h.changed:
			h.mu.Lock()
			h.match()
			h.mu.Unlock()
		case <-stop:
			return
		}
	}
}

// Close ends all watches without an error, and rejects new ones. It may be called more than once.
func (h *V2Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	h.match()
	h.endAll()
}

// V2Stats describes the load on a [V2Hub].
type V2Stats struct {
	// Watchers is the number of waiting watchers.
	Watchers uint64
	// Lagged counts how often the store evicted an event of a watcher that had none in the backlog.
	Lagged uint64
	// BacklogBytes is the size of the evicted events that are kept for slow watchers.
	BacklogBytes, BacklogBytesLimit uint64
	// Unmatched is the number of published events that have not been matched against the watchers yet.
	Unmatched, UnmatchedLimit uint64
}

// Stats returns the hub's current sizes and counters.
func (h *V2Hub) Stats() V2Stats {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.publishedMu.Lock()
	defer h.publishedMu.Unlock()
	return V2Stats{
		Watchers:          uint64(h.waiting),
		Lagged:            h.lagged,
		BacklogBytes:      uint64(h.history.backlogBytes),
		BacklogBytesLimit: maxBacklogBytes >> h.bufferShift,
		Unmatched:         uint64(len(h.published.events)),
		UnmatchedLimit:    maxUnmatchedEvents,
	}
}

// match matches the events that were published since the last call against the watchers, and advances the hub to the
// latest published state. The caller must hold mu, as for the other unexported methods that follow.
func (h *V2Hub) match() {
	h.publishedMu.Lock()
	latest := h.published
	h.published.events = h.spare
	h.publishedMu.Unlock()

	h.logIndex = latest.logIndex
	invariant.Check(func() error { return latest.verify(h.history.store.Last()) })
	h.advance(latest.events, latest.history)

	// The two event buffers take turns, so that publishing does not allocate.
	clear(latest.events)
	h.spare = latest.events[:0]
}

// verify checks that an update includes every event that its history has gained after the last matched index.
func (u *update) verify(matched tree.Index) error {
	added, _ := u.history.Since(max(matched+1, u.history.First()))
	if len(u.events) < len(added) {
		return fmt.Errorf("v2 hub: only %d of %d events after index %d were published", len(u.events), len(added), matched)
	}
	return nil
}

// verify recomputes the hub's counters from its watchers.
func (h *V2Hub) verify() (err error) {
	if h.waiting > invariant.MaxItems {
		return nil
	}
	var visited, waiting, pending, behind int
	h.byPath.Scan(func(_ string, watchers *pathWatchers) bool {
		visited += len(watchers.list)
		if visited > invariant.MaxItems {
			return false
		}
		for slot, w := range watchers.list {
			err = errors.Join(err, w.verify(watchers, slot))
			if !w.ended {
				waiting++
			}
			if w.pending {
				pending++
			}
			if w.claimed > 0 {
				behind++
			}
		}
		return true
	})
	if visited <= invariant.MaxItems && (h.waiting != waiting || h.pending != pending || h.behind != behind) {
		return fmt.Errorf("v2 hub: counted %d waiting, %d pending and %d lagging watchers, want %d, %d and %d",
			h.waiting, h.pending, h.behind, waiting, pending, behind)
	}
	return errors.Join(err, h.history.verify())
}

// advance marks the watchers of new events as pending, and switches to the store's history after these events.
func (h *V2Hub) advance(events []*tree.Event, history tree.History) {
	if h.waiting > 0 {
		for _, e := range events {
			h.markWatchers(e)
		}
	}
	if h.pending > 0 {
		// The new history may have evicted old events, and even some of the new ones.
		h.retainUnread(h.history.store.All(), history.First())
		h.retainUnread(events, history.First())
	}
	h.history.store = history
}

// markWatchers marks the watchers of an event. It removes the long polls that the event completes, so that later events
// are not matched against them.
func (h *V2Hub) markWatchers(e *tree.Event) {
	if e.Table != "" {
		h.endIf(e.Index, func(w *Watcher) bool { return w.interruptedBy(e) })
		return
	}
	for watchers := range h.candidates(e) {
		for _, w := range watchers.list {
			w.mark(e)
			if w.pollEvent != nil {
				h.completed = append(h.completed, w)
			}
		}
	}
	// Removing a watcher reorders its list, so this cannot be done in the loop above.
	for _, w := range h.completed {
		h.remove(w)
	}
	clear(h.completed)
	h.completed = h.completed[:0]
}

// retainUnread moves the events before an index to the backlog, if a watcher has yet to read them.
func (h *V2Hub) retainUnread(events []*tree.Event, before tree.Index) {
	now := time.Now()
	for _, e := range events {
		if e.Index >= before {
			return
		}
		evicted := backlogEvent{Event: e, epoch: h.history.epoch}
		needed := false
		for watchers := range h.candidates(e) {
			for _, w := range watchers.list {
				if w.claim(evicted, now) {
					needed = true
				}
			}
		}
		if needed {
			h.history.retain(evicted)
		}
		if h.history.backlogBytes > maxBacklogBytes>>h.bufferShift {
			h.trimBacklog()
		}
	}
}

// trimBacklog shrinks the backlog to 7/8 of its limit, so that many events share the cost of one call. It keeps the
// watchers whose unread events fit, starting with the one that is least behind. A watcher that stalled earlier thus
// never displaces one that stalled later, and the few events of a quiet key usually still fit. The other watches end
// after the events that fit in the remaining space.
func (h *V2Hub) trimBacklog() {
	watchers := h.watchersBehind()
	trim := newBacklogTrim(h, watchers, (maxBacklogBytes>>h.bufferShift)*7/8)
	for _, w := range watchers {
		if w.overflowed || !trim.fits(w) {
			w.overflowed = true
			continue
		}
		trim.keep(w)
	}
	// Give the remaining space to the watchers that did not fit.
	for _, w := range watchers {
		if w.overflowed {
			trim.keep(w)
		}
	}
	h.history.keepOnly(trim.kept)
}

// watchersBehind returns the watchers with unread events in the backlog, starting with the one that is least behind.
func (h *V2Hub) watchersBehind() []*Watcher {
	var behind []*Watcher
	h.byPath.Scan(func(_ string, watchers *pathWatchers) bool {
		for _, w := range watchers.list {
			if w.claimed > 0 {
				behind = append(behind, w)
			}
		}
		return true
	})
	slices.SortStableFunc(behind, func(a, b *Watcher) int { return b.next.compare(a.next) })
	return behind
}

// candidates returns the watchers that an event may match: those of its path, of every ancestor and, if a directory was
// removed, of every descendant.
func (h *V2Hub) candidates(e *tree.Event) iter.Seq[*pathWatchers] {
	return func(yield func(*pathWatchers) bool) {
		if e.Node == nil || e.Refresh {
			return // no watcher is notified of such an event
		}
		for path := e.Node.Path; ; path = tree.Parent(path) {
			watchers, ok := h.byPath.Get(path)
			if ok && !yield(watchers) {
				return
			}
			if path == "/" {
				break
			}
		}
		if e.Action.Removes() && e.Node.Dir {
			for _, watchers := range h.descendantWatchers(e.Node.Path) {
				if !yield(watchers) {
					return
				}
			}
		}
	}
}

// descendantWatchers returns the watchers of the descendants of a directory.
func (h *V2Hub) descendantWatchers(dir string) []*pathWatchers {
	var found []*pathWatchers
	h.byPath.Ascend(dir+"/", func(path string, watchers *pathWatchers) bool {
		if !tree.Below(path, dir) {
			return false
		}
		found = append(found, watchers)
		return true
	})
	return found
}

// add registers a watcher under its path.
func (h *V2Hub) add(w *Watcher) {
	watchers, ok := h.byPath.Get(w.path)
	if !ok {
		watchers = new(pathWatchers)
		h.byPath.Set(w.path, watchers)
	}
	watchers.list = watchers.with(w)
	w.registeredIn = watchers
}

// remove unregisters a watcher, so that no further events are matched against it. It may be called more than once.
func (h *V2Hub) remove(w *Watcher) {
	watchers := w.registeredIn
	if watchers == nil {
		return // not registered
	}
	w.registeredIn = nil
	watchers.list = watchers.without(w)
	if len(watchers.list) == 0 {
		h.byPath.Delete(w.path)
	}
}

// leaveBacklog records that a watcher no longer needs the backlog, and frees it if no other one does.
func (h *V2Hub) leaveBacklog() {
	h.behind--
	if h.behind == 0 {
		h.history.clearBacklog()
	}
}

// endAll ends all watches after the events that have been matched.
func (h *V2Hub) endAll() {
	h.endIf(h.history.store.Last(), func(*Watcher) bool { return true })
}

// endForbidden switches to the users, roles and tokens in a, and ends the watches that they do not allow, after the
// events that have been matched.
func (h *V2Hub) endForbidden(a *access.Access) {
	h.access = a
	h.scheduleExpiry()
	h.endIf(h.history.store.Last(), func(w *Watcher) bool { return !w.isAllowed(a) })
}

// endIf ends each running watch for which mustEnd returns true. The watch still receives the events up to the
// index last, and is then notified that it has ended.
func (h *V2Hub) endIf(last tree.Index, mustEnd func(*Watcher) bool) {
	h.byPath.Scan(func(_ string, watchers *pathWatchers) bool {
		for _, w := range watchers.list {
			if !w.ended && mustEnd(w) {
				w.endAfter(last)
			}
		}
		return true
	})
}
