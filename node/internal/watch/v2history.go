package watch

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"holdfast/internal/invariant"
	"holdfast/kernel/tree"
)

// maxBacklogBytes limits the backlog of a v2History, regardless of the number of watchers; see V2Hub.trimBacklog.
const maxBacklogBytes = 16 << 20

// v2History is the sequence of events that v2 watchers read: the backlog, followed by the store's history.
//
// The backlog contains the events that the store evicted before a matching watcher had read them. It is usually empty.
// Events that no watcher needs never enter it, so they cannot displace the events of a quiet key.
type v2History struct {
	store tree.History
	// epoch counts how often the store was replaced. Store indices are comparable only within an epoch.
	epoch        uint64
	backlog      []backlogEvent // sorted by position
	backlogBytes int
}

// position identifies an event in a v2History.
type position struct {
	epoch uint64
	index tree.Index
}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.epoch, other.epoch), cmp.Compare(p.index, other.index))
}

type backlogEvent struct {
	*tree.Event
	epoch uint64
}

func (e backlogEvent) compare(p position) int {
	return position{epoch: e.epoch, index: e.Index}.compare(p)
}

// inStore reports whether the store has not yet evicted a position.
func (h *v2History) inStore(p position) bool {
	return p.epoch == h.epoch && p.index >= h.store.First()
}

// since returns the events from p to the end of its epoch: first those in the backlog, and then those in the store's
// history.
func (h *v2History) since(p position) iter.Seq[*tree.Event] {
	return func(yield func(*tree.Event) bool) {
		first, _ := slices.BinarySearchFunc(h.backlog, p, backlogEvent.compare)
		for _, e := range h.backlog[first:] {
			if e.epoch != p.epoch || !yield(e.Event) {
				return
			}
		}
		if p.epoch != h.epoch {
			return // the store was replaced, so it has no events of this epoch
		}
		events, _ := h.store.Since(max(p.index, h.store.First()))
		for _, e := range events {
			if !yield(e) {
				return
			}
		}
	}
}

// retain appends an evicted event to the backlog.
func (h *v2History) retain(e backlogEvent) {
	h.backlog = append(h.backlog, e)
	h.backlogBytes += eventSize(e.Event)
}

// keepOnly removes each event backlog[i] for which kept[i] is false.
func (h *v2History) keepOnly(kept []bool) {
	events := h.backlog
	h.clearBacklog()
	for i, e := range events {
		if kept[i] {
			h.retain(e)
		}
	}
}

func (h *v2History) clearBacklog() {
	h.backlog = nil
	h.backlogBytes = 0
}

// verify recomputes the size of the backlog.
func (h *v2History) verify() error {
	if len(h.backlog) > invariant.MaxItems {
		return nil
	}
	bytes := 0
	for _, e := range h.backlog {
		bytes += eventSize(e.Event)
	}
	if bytes != h.backlogBytes {
		return fmt.Errorf("v2 history: counted %d bytes in the backlog, want %d", h.backlogBytes, bytes)
	}
	return nil
}
