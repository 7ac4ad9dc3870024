package watchv3

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"holdfast/kernel/mvcc"
	"holdfast/node/internal/wait"
)

// MaxWatches is the maximum number of v3 watches per member.
const MaxWatches = 65536

// ownerFactor limits each owner to this multiple of the remaining watch capacity, so that one client cannot starve the
// others.
const ownerFactor = 4

// Hub tracks the watches of a member. Its methods are safe for concurrent use.
type Hub struct {
	latest  atomic.Pointer[mvcc.History]
	changed chan struct{}

	mu sync.Mutex
	// revision is the last revision that has been matched against the watches. A watch that is not pending has no
	// undelivered events up to this revision, however far back its position is.
	revision int64
	byKey    map[string][]*watch // the watches of single keys
	spans    []*watch            // all other watches
	count    int
	byOwner  map[string]int
	rejected uint64
}

// NewHub returns a hub for a new store. The caller must start [Hub.Run].
func NewHub() *Hub {
	history := mvcc.New().History()
	h := &Hub{
		changed:  make(chan struct{}, 1),
		revision: history.Revision,
		byKey:    map[string][]*watch{},
		byOwner:  map[string]int{},
	}
	h.latest.Store(&history)
	return h
}

// Publish makes a history available to watches, without blocking. Calls must not be concurrent. A history older than
// the latest published history is ignored, because a member reapplies some entries after a Raft restart.
func (h *Hub) Publish(history mvcc.History) {
	last := h.latest.Load()
	if history.Revision > last.Revision || history.Revision == last.Revision && history.Compacted > last.Compacted {
		h.latest.Store(new(history))
		wait.Signal(h.changed)
	}
}

// Run wakes the streams that have new events, until stop is closed.
func (h *Hub) Run(stop <-chan struct{}) {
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

// Revision returns the revision of the latest history.
func (h *Hub) Revision() int64 { return h.latest.Load().Revision }

// Load returns the number of watches, and the number of watches rejected because of MaxWatches.
func (h *Hub) Load() (watches int, rejected uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count, h.rejected
}

// match advances h.revision to the latest history, which it returns, and marks the watches that have new events. Its
// cost per span is logarithmic in the number of events, so a hub that falls behind becomes more efficient. The caller
// must hold mu.
func (h *Hub) match() *mvcc.History {
	history := h.latest.Load()
	first := h.revision + 1
	h.revision = history.Revision
	if first > h.revision || h.count == 0 {
		return history
	}
	events, complete := history.Since(first)
	if !complete { // any key may have changed
		for _, w := range h.all() {
			w.markFrom(first)
		}
		return history
	}
	keys := make([]string, len(events))
	for i, e := range events {
		keys[i] = e.KV.Key
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	for _, key := range keys {
		for _, w := range h.byKey[key] {
			w.markFrom(first)
		}
	}
	for _, w := range h.spans {
		if i, _ := slices.BinarySearch(keys, w.Key); i < len(keys) && w.Contains(keys[i]) {
			w.markFrom(first)
		}
	}
	return history
}

// all returns the watches in an order that does not depend on map iteration, so that simulations are repeatable.
func (h *Hub) all() []*watch {
	list := slices.Clone(h.spans)
	for _, key := range slices.Sorted(maps.Keys(h.byKey)) {
		list = append(list, h.byKey[key]...)
	}
	return list
}

func (h *Hub) add(w *watch) {
	h.byOwner[w.stream.owner]++
	h.count++
	if w.Single() {
		w.slot, h.byKey[w.Key] = len(h.byKey[w.Key]), append(h.byKey[w.Key], w)
	} else {
		w.slot, h.spans = len(h.spans), append(h.spans, w)
	}
}

func (h *Hub) remove(w *watch) {
	h.byOwner[w.stream.owner]--
	if h.byOwner[w.stream.owner] == 0 {
		delete(h.byOwner, w.stream.owner)
	}
	h.count--
	if !w.Single() {
		h.spans = without(h.spans, w)
	} else if rest := without(h.byKey[w.Key], w); len(rest) > 0 {
		h.byKey[w.Key] = rest
	} else {
		delete(h.byKey, w.Key)
	}
}

// without removes w from a list in O(1), by moving the last element into its slot.
func without(list []*watch, w *watch) []*watch {
	last := len(list) - 1
	list[w.slot] = list[last]
	list[last].slot = w.slot
	list[last] = nil
	return list[:last]
}
