package mvcc

import (
	"cmp"
	"slices"
	"sort"
	"strings"
)

// A block is full once it has maxBlockEvents events, or their size is maxBlockBytes.
const (
	maxBlockEvents = 512
	maxBlockBytes  = 1 << 20
)

// block is a part of a [History] that consists of whole revisions. It is the unit in which events are indexed and
// freed. Its slices are append-only, because copies of the history share them.
type block struct {
	events    []Event
	revisions []revision
	start     int64 // the total size of all earlier events
	// byKey holds the positions of the events, sorted by key and then by position. It is nil until the block is full.
	byKey []int32
}

// revision describes a revision whose events are all in its block.
type revision struct {
	number int64
	time   int64 // see Env.Now
	end    int64 // the total size of its events and all earlier ones
}

// last returns the last revision of a block that is not empty.
func (b *block) last() revision { return b.revisions[len(b.revisions)-1] }

func (b *block) isFull() bool {
	return len(b.events) >= maxBlockEvents || b.last().end-b.start >= maxBlockBytes
}

// indexed returns a copy of a full block with byKey set.
func (b block) indexed() *block {
	b.byKey = make([]int32, len(b.events))
	for i := range b.byKey {
		b.byKey[i] = int32(i)
	}
	slices.SortFunc(b.byKey, func(i, j int32) int {
		return cmp.Or(strings.Compare(b.events[i].KV.Key, b.events[j].KV.Key), cmp.Compare(i, j))
	})
	return &b
}

// scan calls yield, in order, for the events of a span whose revision is at least from. It stops and returns false if
// yield returns false.
func (b *block) scan(span Span, from int64, yield func(Event) bool) bool {
	first := 0
	if len(b.events) > 0 && b.events[0].KV.Mod < from {
		first = sort.Search(len(b.events), func(i int) bool { return b.events[i].KV.Mod >= from })
	}
	candidates := b.events[first:]

	// Use the index only if the block has one, and if it rules out more than half of the candidates.
	positions := b.lookup(span)
	useIndex := b.byKey != nil && 2*len(positions) < len(candidates)
	if !useIndex {
		for _, e := range candidates {
			if span.Contains(e.KV.Key) && !yield(e) {
				return false
			}
		}
		return true
	}

	// The index is sorted by key first, so the positions of several keys must be put back in order.
	if !span.Single() {
		positions = slices.Clone(positions)
		slices.Sort(positions)
	}
	skipped, _ := slices.BinarySearch(positions, int32(first))
	for _, i := range positions[skipped:] {
		if !yield(b.events[i]) {
			return false
		}
	}
	return true
}

// lookup returns the part of byKey that belongs to a span.
func (b *block) lookup(span Span) []int32 {
	low := sort.Search(len(b.byKey), func(i int) bool { return b.events[b.byKey[i]].KV.Key >= span.Key })
	rest := b.byKey[low:]
	n := sort.Search(len(rest), func(i int) bool { return !span.Contains(b.events[rest[i]].KV.Key) })
	return rest[:n]
}

// firstEventAfter returns the first event of a key after a revision, or false if the block has none.
func (b *block) firstEventAfter(key string, revision int64) (Event, bool) {
	if b.byKey == nil {
		for _, e := range b.events {
			if e.KV.Mod > revision && e.KV.Key == key {
				return e, true
			}
		}
		return Event{}, false
	}

	i := sort.Search(len(b.byKey), func(i int) bool {
		kv := b.events[b.byKey[i]].KV
		order := strings.Compare(kv.Key, key)
		return order > 0 || (order == 0 && kv.Mod > revision)
	})
	if i == len(b.byKey) {
		return Event{}, false
	}
	e := b.events[b.byKey[i]]
	return e, e.KV.Key == key
}
