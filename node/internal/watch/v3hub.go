package watch

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"
	"holdfast/internal/invariant"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/wait"
)

// v3WatchBytes is the memory of a v3 watch without its keys, including its entries in the stream and in the index.
const v3WatchBytes = 320

// prunePause limits how often the backlog is pruned, because that visits every watch that is behind.
const prunePause = 20 * time.Millisecond

// V3Hub tracks the v3 watches of a member. Its methods are safe for concurrent use.
type V3Hub struct {
	bufferShift uint // see Limits

	latest   atomic.Pointer[v3History]
	updateMu sync.Mutex    // held to replace latest, and never for long
	changed  chan struct{} // signals a new revision
	prunable chan struct{} // signals that the backlog may have events that no watch needs
	// reducedBytes is the size of the backlog after its last reduction. Only prune uses it.
	reducedBytes int64
	dropped      atomic.Uint64 // the number of watches whose events a reduction has dropped
	// collected counts the events that streams have read for their clients, and released those that they no longer hold.
	collected, released atomic.Uint64

	mu sync.Mutex
	// revision is the last revision that has been matched against the watches. A watch that is not pending has no
	// undelivered events up to this revision, however far back its position is.
	revision int64
	index    v3Index
	// marked holds the watches that have been pending since the last pruning, so that it need not visit the idle ones.
	marked   list[markedWatch]
	count    int
	memory   *fair.Pool // in bytes
	rejected uint64
	// suspended is set from Suspend until the streams have been woken.
	suspended bool
}

// NewV3Hub returns a hub for a new store. The caller must start [V3Hub.Run].
func NewV3Hub(limits Limits) *V3Hub {
	history := mvcc.New().History()
	h := &V3Hub{
		bufferShift: limits.BufferShift,
		changed:     make(chan struct{}, 1),
		prunable:    make(chan struct{}, 1),
		revision:    history.Revision,
		index:       v3Index{groups: map[string]*v3Group{}},
		memory:      fair.NewPool(cmp.Or(limits.V3Bytes, DefaultV3Bytes)),
	}
	h.latest.Store(&v3History{store: history})
	return h
}

// Publish makes a history available to watches, without blocking. trimmed holds the results of [mvcc.Store.Trim] since
// the last call. A history older than the latest published history is ignored, because a member reapplies some entries
// after a Raft restart.
func (h *V3Hub) Publish(history mvcc.History, trimmed ...*mvcc.History) {
	h.updateMu.Lock()
	defer h.updateMu.Unlock()
	last := h.latest.Load()
	order := cmp.Or(
		cmp.Compare(history.Revision, last.store.Revision),
		cmp.Compare(history.Compacted, last.store.Compacted),
		cmp.Compare(history.Oldest(), last.store.Oldest()),
	)
	resumes := last.suspended && history.Revision >= last.store.Revision
	if order <= 0 && !resumes {
		return
	}
	h.latest.Store(last.followedBy(history, trimmed))
	wait.Signal(h.changed)
	if len(trimmed) > 0 {
		wait.Signal(h.prunable)
	}
}

// Run wakes the streams that have new events and prunes the backlog, until stop is closed.
func (h *V3Hub) Run(stop <-chan struct{}) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { h.runPruning(stop) }) // separately, so that a large backlog does not delay the watches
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

// runPruning prunes the backlog whenever it may hold events that no watch needs, with a pause after each run, until
// stop is closed.
func (h *V3Hub) runPruning(stop <-chan struct{}) {
	for {
		select {
		case <-h.prunable:
			h.prune()
		case <-stop:
			return
		}
		select {
		case <-time.After(prunePause):
		case <-stop:
			return
		}
	}
}

// prune removes the parts of the backlog that every watch has passed. If the rest is too large, it keeps only the events
// that watches need, and cancels the watches that need too many. Calls must not be concurrent.
func (h *V3Hub) prune() {
	history, lagging := h.laggingWatches()
	oldestUnread := history.store.Oldest()
	for _, r := range lagging {
		oldestUnread = min(oldestUnread, r.from)
	}
	backlog := history.backlog.since(oldestUnread)

	// A reduction is expensive, so it is repeated only after the backlog has grown by maxV3BacklogBytes.
	h.reducedBytes = min(h.reducedBytes, backlog.size())
	if backlog.size() > h.reducedBytes+maxV3BacklogBytes>>h.bufferShift {
		var dropped []read
		backlog, dropped = backlog.reduce(lagging, maxV3BacklogBytes>>h.bufferShift)
		h.reducedBytes = backlog.size()
		h.dropped.Add(uint64(len(dropped)))
		for _, r := range dropped {
			r.oldest.Store(history.store.Oldest()) // the watch ends as compacted at its next read
		}
	}
	h.replaceBacklog(history, backlog)
}

// replaceBacklog publishes pruned in place of the backlog of the history base. It keeps the parts that were appended
// since base was the latest history. If the store was replaced in the meantime, pruned is obsolete and is discarded.
func (h *V3Hub) replaceBacklog(base *v3History, pruned v3Backlog) {
	h.updateMu.Lock()
	defer h.updateMu.Unlock()
	latest := *h.latest.Load()
	if latest.epoch == base.epoch {
		appendedSince := latest.backlog[len(base.backlog):]
		latest.backlog = slices.Concat(pruned, appendedSince)
		h.latest.Store(&latest)
	}
}

// laggingWatches returns the latest history, and the watches that may have unread events in its backlog.
func (h *V3Hub) laggingWatches() (*v3History, []read) {
	h.mu.Lock()
	defer h.mu.Unlock()
	history := h.match()
	var lagging []read
	for _, w := range slices.Backward(h.marked) { // backward, because a removal moves the last element
		from := w.unreadFrom()
		switch {
		case from == caughtUp:
			h.unmark(w.v3Watch)
		case from < history.store.Oldest() && history.isComplete(w.v3Watch, from):
			lagging = append(lagging, read{v3Watch: w.v3Watch, from: from})
		}
	}
	return history, lagging
}

// unmark removes a watch from h.marked, if it is there. The caller must hold mu.
func (h *V3Hub) unmark(w *v3Watch) {
	if w.marked {
		w.marked = false
		h.marked = h.marked.without(markedWatch{v3Watch: w})
	}
}

// noteProgress is called when a watch has read events from the backlog, or has ended.
func (h *V3Hub) noteProgress() {
	if len(h.latest.Load().backlog) > 0 {
		wait.Signal(h.prunable)
	}
}

// Revision returns the revision of the latest history.
func (h *V3Hub) Revision() int64 { return h.latest.Load().store.Revision }

// Backlog returns the size of the backlog in bytes, and the number of watches that were canceled to limit it.
func (h *V3Hub) Backlog() metric.Gauge {
	size := h.latest.Load().backlog.size()
	return metric.Gauge{Now: uint64(size), Limit: 2 * maxV3BacklogBytes >> h.bufferShift, Rejected: h.dropped.Load()}
}

// Load returns the number of watches, and how many were rejected. The limit assumes that further watches have empty keys.
func (h *V3Hub) Load() metric.Gauge {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, free := h.memory.Load()
	return metric.Gauge{Now: uint64(h.count), Limit: uint64(h.count + free/v3WatchBytes), Rejected: h.rejected}
}

// slowRevisions is how far a watch must be behind to count as slow. It is the size of a stream's buffer in etcd.
const slowRevisions = 128

// V3Delivery describes the delivery of events to the v3 watches.
type V3Delivery struct {
	// Sent counts the events that were passed on to clients, and Pending those that are waiting for a client to accept them.
	Sent, Pending uint64
	// SlowWatches is the number of watches that are more than 128 revisions behind.
	SlowWatches uint64
}

// Delivery returns the current statistics.
func (h *V3Hub) Delivery() V3Delivery {
	stats := V3Delivery{Sent: h.released.Load()} // first, so that it cannot exceed collected
	stats.Pending = h.collected.Load() - stats.Sent
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.marked {
		if w.unreadFrom() <= h.revision-slowRevisions {
			stats.SlowWatches++
		}
	}
	return stats
}

// match advances h.revision to the latest history, which it returns, and marks the watches that have new events. It
// visits each watch at most once, so a hub that falls behind becomes more efficient. The caller must hold mu.
func (h *V3Hub) match() *v3History {
	history := h.latest.Load()
	h.wakeIfResumed(history)
	firstNew := h.revision + 1
	h.revision = history.store.Revision
	if firstNew > h.revision || h.count == 0 {
		return history
	}
	if firstNew < history.oldest { // the store was replaced, and any key may have changed
		for _, w := range h.index.all() {
			w.markFrom(firstNew)
		}
		return history
	}

	var changedKeys []string
	for e := range history.events(mvcc.All, firstNew) {
		changedKeys = append(changedKeys, e.KV.Key)
	}
	slices.Sort(changedKeys)
	changedKeys = slices.Compact(changedKeys)
	for w := range h.index.matching(changedKeys) {
		w.markFrom(firstNew)
	}
	invariant.Check(func() error { return h.verify(changedKeys) })
	return history
}

// verify recomputes the hub's counters and index from its watches. changedKeys are the keys that have just been matched.
// The caller must hold mu.
func (h *V3Hub) verify(changedKeys []string) error {
	if h.count > invariant.MaxItems {
		return nil
	}
	changedKeys = changedKeys[:min(len(changedKeys), invariant.MaxItems)]
	var count, bytes int
	var groupsByLength [maxPrefixBytes + 1]int32
	for prefix, group := range h.index.groups {
		groupsByLength[len(prefix)]++
		for slot, w := range group.watches {
			if err := w.verify(slot, changedKeys); err != nil {
				return err
			}
			count++
			bytes += w.size()
		}
	}
	if held, _ := h.memory.Load(); count != h.count || bytes != held {
		return fmt.Errorf("v3 hub: counted %d watches with %d bytes, want %d with %d", h.count, held, count, bytes)
	}
	if groupsByLength != h.index.groupsByLength {
		return errors.New("v3 hub: the groups are miscounted")
	}
	return nil
}

// remove ends a watch. The caller must hold mu.
func (h *V3Hub) remove(w *v3Watch) {
	h.memory.Release(w.stream.client.Client, w.size())
	h.count--
	h.index.remove(w)
	h.unmark(w)
	if w.pending {
		w.pending = false
		w.stream.pending = w.stream.pending.without(pendingWatch{v3Watch: w})
	}
	h.noteProgress()
}
