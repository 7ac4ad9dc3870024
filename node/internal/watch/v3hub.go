package watch

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"holdfast/kernel/mvcc"
	"holdfast/node/internal/wait"
)

// MaxV3Watches is the maximum number of v3 watches per member.
const MaxV3Watches = 65536

// ownerFactor limits each owner to this multiple of the remaining watch capacity, so that one client cannot starve the
// others.
const ownerFactor = 4

// V3Hub tracks the v3 watches of a member. Its methods are safe for concurrent use.
type V3Hub struct {
	latest  atomic.Pointer[mvcc.History]
	changed chan struct{}

	mu sync.Mutex
	// revision is the last revision that has been matched against the watches. A watch that is not pending has no
	// undelivered events up to this revision, however far back its position is.
	revision int64
	byKey    map[string]list[*v3Watch] // the watches of single keys
	spans    list[*v3Watch]            // all other watches
	count    int
	byOwner  map[string]int
	rejected uint64
}

// NewV3Hub returns a hub for a new store. The caller must start [V3Hub.Run].
func NewV3Hub() *V3Hub {
	history := mvcc.New().History()
	h := &V3Hub{
		changed:  make(chan struct{}, 1),
		revision: history.Revision,
		byKey:    map[string]list[*v3Watch]{},
		byOwner:  map[string]int{},
	}
	h.latest.Store(&history)
	return h
}

// Publish makes a history available to watches, without blocking. Calls must not be concurrent. A history older than
// the latest published history is ignored, because a member reapplies some entries after a Raft restart.
func (h *V3Hub) Publish(history mvcc.History) {
	last := h.latest.Load()
	if history.Revision > last.Revision || history.Revision == last.Revision && history.Compacted > last.Compacted {
		h.latest.Store(new(history))
		wait.Signal(h.changed)
	}
}

// Run wakes the streams that have new events, until stop is closed.
func (h *V3Hub) Run(stop <-chan struct{}) {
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
func (h *V3Hub) Revision() int64 { return h.latest.Load().Revision }

// Load returns the number of watches, and the number of watches rejected because of MaxV3Watches.
func (h *V3Hub) Load() (watches int, rejected uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count, h.rejected
}

// match advances h.revision to the latest history, which it returns, and marks the watches that have new events. Its
// cost per span is logarithmic in the number of events, so a hub that falls behind becomes more efficient. The caller
// must hold mu.
func (h *V3Hub) match() *mvcc.History {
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
func (h *V3Hub) all() []*v3Watch {
	watches := slices.Clone(h.spans)
	for _, key := range slices.Sorted(maps.Keys(h.byKey)) {
		watches = append(watches, h.byKey[key]...)
	}
	return watches
}

func (h *V3Hub) add(w *v3Watch) {
	h.byOwner[w.stream.owner]++
	h.count++
	if w.Single() {
		h.byKey[w.Key] = h.byKey[w.Key].with(w)
	} else {
		h.spans = h.spans.with(w)
	}
}

func (h *V3Hub) remove(w *v3Watch) {
	h.byOwner[w.stream.owner]--
	if h.byOwner[w.stream.owner] == 0 {
		delete(h.byOwner, w.stream.owner)
	}
	h.count--
	if !w.Single() {
		h.spans = h.spans.without(w)
	} else if rest := h.byKey[w.Key].without(w); len(rest) > 0 {
		h.byKey[w.Key] = rest
	} else {
		delete(h.byKey, w.Key)
	}
}
