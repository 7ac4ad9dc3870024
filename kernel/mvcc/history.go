package mvcc

import (
	"iter"
	"slices"
	"sort"
)

// History lists the changes of a store in revision order. A copy is an immutable view, which is safe for concurrent
// use.
//
// Compacted events remain in the history until [Store.Trim] removes them. When that happens differs between members,
// so only watches may depend on it.
type History struct {
	// Revision is the revision of the last change. It is 1 in a new store.
	Revision int64
	// Compacted is the oldest revision that can be read or watched, or 0 if there has been no compaction.
	Compacted int64

	full   []*block // append-only, because copies share it
	open   block    // receives the new events
	oldest int64    // see Oldest

	compactedBytes int64 // the total size of all events before Compacted, including trimmed ones
	totalBytes     int64 // the total size of all events, including trimmed ones
}

// Oldest returns the first revision that has not been trimmed. It is at most Compacted.
func (h *History) Oldest() int64 { return h.oldest }

// Size returns the total [Event.Size] of the events that are not compacted. It is the same on every member.
func (h *History) Size() int64 { return h.totalBytes - h.compactedBytes }

// LastSize returns the part of [History.Size] that belongs to the last revision.
func (h *History) LastSize() int64 { return min(h.totalBytes-h.bytesBefore(h.Revision), h.Size()) }

// Events returns the events of a span from a revision on, in order. The result is incomplete if from is before
// [History.Oldest]. Events of other keys cost one binary search per several hundred. Up to the compacted revision, the
// events may hold compacted versions; see [Event.AsOfCompaction].
func (h *History) Events(span Span, from int64) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for i := h.blockOf(from); i <= len(h.full); i++ {
			if !h.block(i).scan(span, from, yield) {
				return
			}
		}
	}
}

// Backward returns the events of a span that are not compacted, from a revision back to the oldest. The events of the
// compacted revision have no Prev.
func (h *History) Backward(span Span, from int64) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		var events []Event
		for i := h.blockOf(from); i >= 0; i-- {
			events = events[:0]
			h.block(i).scan(span, h.Compacted, func(e Event) bool {
				events = append(events, e)
				return true
			})
			for _, e := range slices.Backward(events) {
				if e.KV.Mod <= from && !yield(e.AsOfCompaction(h.Compacted)) {
					return
				}
			}
		}
	}
}

// Select returns a history with the events for which keep returns true, for [History.Events] and [History.Size].
func (h *History) Select(keep func(Event) bool) *History {
	selected := &History{oldest: h.oldest}
	for e := range h.Events(All, 0) {
		if !keep(e) {
			continue
		}
		// A selection does not keep the times of its revisions, so they are all 0.
		if e.KV.Mod != selected.Revision {
			selected.endRevision(0)
		}
		selected.add(e)
	}
	selected.endRevision(0)
	selected.Revision = h.Revision
	return selected
}

// Obsolete returns the number of replaced versions and deletion markers in the history. Discarding it frees them.
func (h *History) Obsolete() (versions uint64) {
	for e := range h.Events(All, 0) {
		if e.Prev != nil {
			versions++
		}
		if e.Deleted() {
			versions++
		}
	}
	return versions
}

// OldestWithin returns the oldest revision to which the history can be compacted so that its size is at most the given
// number of bytes. The result is between Compacted and Revision, so the last revision remains even if it is larger.
func (h *History) OldestWithin(bytes int64) int64 {
	if h.Size() <= bytes {
		return h.Compacted
	}
	newestExcess, _ := h.find(func(r revision) bool { return r.end >= h.totalBytes-bytes })
	return min(newestExcess.number+1, h.Revision)
}

// RevisionAt returns the revision that was current at a time (see [Env]), or Compacted if that is later.
func (h *History) RevisionAt(time int64) int64 {
	next, ok := h.find(func(r revision) bool { return r.time > time })
	if !ok {
		return h.Revision
	}
	return max(next.number-1, h.Compacted)
}

// block returns a full block, or the open block if i is their number.
func (h *History) block(i int) *block {
	if i == len(h.full) {
		return &h.open
	}
	return h.full[i]
}

// blockOf returns the number of the first block that may have events from a revision on.
func (h *History) blockOf(revision int64) int {
	return sort.Search(len(h.full), func(i int) bool { return h.full[i].last().number >= revision })
}

// find returns the first revision that matches. All revisions after a match must match too.
func (h *History) find(matches func(revision) bool) (_ revision, ok bool) {
	b := h.block(sort.Search(len(h.full), func(i int) bool { return matches(h.full[i].last()) }))
	i := sort.Search(len(b.revisions), func(i int) bool { return matches(b.revisions[i]) })
	if i == len(b.revisions) {
		return revision{}, false
	}
	return b.revisions[i], true
}

// versionAt returns the version that a key had at a revision, given a later version from before the key was deleted.
// It takes at most one step per block in which the key changed. It returns nil if the history lacks these changes.
func (h *History) versionAt(kv *KeyValue, revision int64) *KeyValue {
	for kv != nil && kv.Mod > revision {
		// Step back to the version that the key's first change in this block, after the revision, replaced.
		e, ok := h.block(h.blockOf(kv.Mod)).firstEventAfter(kv.Key, revision)
		if !ok || e.Prev == nil || e.Prev.Mod >= kv.Mod {
			return nil
		}
		kv = e.Prev
	}
	return kv
}

// add appends an event. endRevision must follow the last event of each revision.
func (h *History) add(e Event) {
	h.Revision = e.KV.Mod
	h.totalBytes += e.Size()
	h.open.events = append(h.open.events, e)
}

// endRevision records the time of the events that were added since its last call, if there are any.
func (h *History) endRevision(time int64) {
	open := &h.open
	if len(open.events) == 0 {
		return
	}
	alreadyEnded := len(open.revisions) > 0 && open.last().end == h.totalBytes
	if alreadyEnded {
		return
	}

	open.revisions = append(open.revisions, revision{number: h.Revision, time: time, end: h.totalBytes})
	if open.isFull() {
		h.endBlock()
	}
}

func (h *History) endBlock() {
	h.full = append(h.full, h.open.indexed())
	h.open = block{start: h.totalBytes}
}

// compact sets the compacted revision.
func (h *History) compact(to int64) {
	h.Compacted = to
	h.compactedBytes = h.bytesBefore(to)
}

// bytesBefore returns the total size of all events before a revision that is not compacted, including trimmed events.
func (h *History) bytesBefore(revision int64) int64 {
	b := h.block(h.blockOf(revision))
	i := sort.Search(len(b.revisions), func(i int) bool { return b.revisions[i].number >= revision })
	if i == 0 {
		return b.start
	}
	return b.revisions[i-1].end
}

// Trimmable reports whether [Store.Trim] would remove any events.
func (h *History) Trimmable() bool { return len(h.full) > 0 && h.full[0].last().number < h.Compacted }

// maxTrimBlocks limits the work of one call of [Store.Trim]: a few milliseconds, or about as much as it took to write a
// revision with very many events.
const maxTrimBlocks = 16

// trim removes the oldest blocks that are wholly compacted, and returns them as a history. It returns nil if there are
// none.
func (h *History) trim() *History {
	if !h.Trimmable() {
		return nil
	}
	blockCount := min(h.blockOf(h.Compacted), maxTrimBlocks)
	lastTrimmed := h.full[blockCount-1].last()
	trimmed := &History{
		Revision:       lastTrimmed.number,
		full:           slices.Clone(h.full[:blockCount]),
		oldest:         h.oldest,
		compactedBytes: h.full[0].start,
		totalBytes:     lastTrimmed.end,
	}

	// Clone the rest, so that the old array no longer keeps the trimmed blocks in memory.
	h.full = slices.Clone(h.full[blockCount:])
	h.oldest = lastTrimmed.number + 1
	return trimmed
}

// clipped returns a copy whose appends do not affect h.
func (h History) clipped() History {
	h.full = slices.Clip(h.full)
	h.open.events = slices.Clip(h.open.events)
	h.open.revisions = slices.Clip(h.open.revisions)
	return h
}
