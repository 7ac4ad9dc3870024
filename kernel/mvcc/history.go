package mvcc

import (
	"slices"
	"sort"
)

// Event is the change of one key.
type Event struct {
	// KV is the new version. For a deletion, only its Key and Mod are set.
	KV *KeyValue
	// Prev is the version that was replaced, or nil if the key was created.
	Prev *KeyValue
}

// Deleted reports whether the event deleted its key.
func (e Event) Deleted() bool { return e.KV.Version == 0 }

const (
	// eventBytes is the size charged for an event in addition to the version that it replaced. The new version is
	// either current, or charged to a later event.
	eventBytes = 96
	// graceBytes is the size of the compacted events that are retained for running watches, so that a watch does not
	// fail merely because a compaction follows a write closely.
	graceBytes = 4 << 20
)

// History lists the changes of a store in revision order. A copy is an immutable view, which is safe for concurrent
// use.
type History struct {
	// Revision is the revision of the last change. It is 1 in a new store.
	Revision int64
	// Compacted is the oldest revision that can be read or watched, or 0 if there has been no compaction.
	Compacted int64

	// These slices are append-only, because copies share them.
	events  []Event
	offsets []int64 // for each event, the total size of all earlier events

	oldest int64 // events is complete from this revision on; at most Compacted
	end    int64 // the offset of the next event
}

// Since returns the events from a revision on, or false if some of them have been discarded. Events may remain
// available for a short time after their compaction; how long differs between members. The caller must not modify the
// result.
func (h *History) Since(revision int64) ([]Event, bool) {
	if revision < h.oldest {
		return nil, false
	}
	return slices.Clip(h.events[h.find(revision):]), true
}

// Size estimates the memory, in bytes, of the events that are not compacted. It is the same on every member.
func (h *History) Size() int64 { return h.end - h.offsetAt(h.find(h.Compacted)) }

// find returns the position of the first event at or after a revision.
func (h *History) find(revision int64) int {
	return sort.Search(len(h.events), func(i int) bool { return h.events[i].KV.Mod >= revision })
}

func (h *History) offsetAt(i int) int64 {
	if i == len(h.events) {
		return h.end
	}
	return h.offsets[i]
}

func (h *History) add(kv, prev *KeyValue) {
	h.events = append(h.events, Event{KV: kv, Prev: prev})
	h.offsets = append(h.offsets, h.end)
	h.end += eventBytes + prev.Size()
}

// oldestWithin returns the oldest revision whose events all start at or after an offset.
func (h *History) oldestWithin(offset int64) int64 {
	i, _ := slices.BinarySearch(h.offsets, offset)
	if i == 0 {
		return h.oldest
	}
	return h.events[i-1].KV.Mod + 1
}

// compact sets the compacted revision. Freeing events requires copying the remaining ones, so it is deferred until it
// frees a fraction of the history. This makes the amortized cost per event constant.
func (h *History) compact(revision int64) {
	h.Compacted = revision
	start := h.offsetAt(h.find(revision))
	compactedBytes := start - h.offsetAt(0)
	liveBytes := h.end - start
	if compactedBytes > 2*graceBytes+liveBytes/4 {
		h.oldest = min(h.oldestWithin(start-graceBytes), revision)
		i := h.find(h.oldest)
		h.events = slices.Clone(h.events[i:])
		h.offsets = slices.Clone(h.offsets[i:])
	}
}
