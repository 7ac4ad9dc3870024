package mvcc

import (
	"cmp"
	"iter"
	"slices"
	"sort"
)

// Field is a property of a key that a [Range] sorts by, or that a [Compare] tests.
type Field int

// Field values. The numbers are part of the command encoding.
const (
	FieldKey Field = iota
	FieldVersion
	FieldCreate
	FieldMod
	FieldValue
	FieldLease
)

// compare orders two versions by the field f. The result is like that of cmp.Compare.
func (f Field) compare(a, b *KeyValue) int {
	switch f {
	case FieldVersion:
		return cmp.Compare(a.Version, b.Version)
	case FieldCreate:
		return cmp.Compare(a.Create, b.Create)
	case FieldMod:
		return cmp.Compare(a.Mod, b.Mod)
	case FieldValue:
		return cmp.Compare(a.Value, b.Value)
	case FieldLease:
		return cmp.Compare(a.Lease, b.Lease)
	}
	return cmp.Compare(a.Key, b.Key)
}

// Range reads the keys of a span. It filters them, then sorts them, and then applies the limit.
type Range struct {
	Span
	// Revision selects an earlier state of the store. Zero or less selects the current state.
	Revision int64
	// Limit is the maximum number of keys to return. Zero or less means no limit.
	Limit int64
	// CountOnly omits the keys and returns only their count.
	CountOnly bool
	// SortBy and Descending determine the order. Ties are in ascending key order.
	SortBy     Field
	Descending bool
	// These inclusive bounds filter the keys by their Mod and Create revisions. Zero means no bound.
	MinMod, MaxMod, MinCreate, MaxCreate int64
}

func (r *Range) accepts(kv *KeyValue) bool {
	return inBounds(kv.Mod, r.MinMod, r.MaxMod) && inBounds(kv.Create, r.MinCreate, r.MaxCreate)
}

// inBounds reports whether a revision is within inclusive bounds. An upper bound of 0 means none.
func inBounds(revision, lower, upper int64) bool {
	return revision >= lower && (upper == 0 || revision <= upper)
}

// Page is the result of a [Range].
type Page struct {
	KVs []*KeyValue
	// Count is the number of keys in the span, regardless of the filters and the limit.
	Count int64
	// More reports whether the limit omitted any keys.
	More bool
}

// selection is the input of a Range, captured in O(1) so that the keys can be read later without blocking writes.
type selection struct {
	request *Range
	view    *Store    // nil for the current version of a single key, because a view makes the next write copy tree nodes
	single  *KeyValue // that version, or nil
}

// needsView reports whether r reads more than the current version of a single key.
func (r *Range) needsView() bool { return !r.Single() || r.Revision > 0 }

func (s *Store) selectKeys(r *Range) selection {
	if !r.needsView() {
		return selection{request: r, single: s.Get(r.Key)}
	}
	return selection{request: r, view: s.View()}
}

// Page returns the keys that a Range selected. It is safe to call while the store changes. Counting takes O(log² n).
// At an old revision, it also visits the later creations and deletions within the span.
func (r *Result) Page() Page {
	request := r.selection.request
	if view := r.selection.view; view != nil {
		keys, count := view.at(request.Span, request.Revision)
		return request.page(keys, count)
	}

	// The request was for the current version of a single key, which has already been looked up.
	kv := r.selection.single
	if kv == nil {
		return Page{}
	}
	page := Page{Count: 1}
	if !request.CountOnly && request.accepts(kv) {
		page.KVs = []*KeyValue{kv}
	}
	return page
}

// page filters, sorts and limits the keys of a span as r specifies. keys yields them in ascending order, and count is
// their number.
func (r *Range) page(keys iter.Seq[*KeyValue], count int64) Page {
	result := Page{Count: count}
	if r.CountOnly {
		return result
	}

	// If the keys are already in the requested order, reading can stop just after the limit.
	needed := count
	inKeyOrder := r.SortBy == FieldKey && !r.Descending
	if inKeyOrder && r.Limit > 0 && r.Limit < count {
		needed = r.Limit + 1 // one more key determines More
	}
	result.KVs = make([]*KeyValue, 0, needed)
	for kv := range keys {
		if r.accepts(kv) {
			result.KVs = append(result.KVs, kv)
			if int64(len(result.KVs)) == needed {
				break
			}
		}
	}

	if !inKeyOrder {
		slices.SortFunc(result.KVs, func(a, b *KeyValue) int {
			order := r.SortBy.compare(a, b)
			if r.Descending {
				order = -order
			}
			return cmp.Or(order, cmp.Compare(a.Key, b.Key))
		})
	}

	result.More = r.Limit > 0 && int64(len(result.KVs)) > r.Limit
	if result.More {
		result.KVs = result.KVs[:r.Limit]
	}
	if cap(result.KVs) > 2*len(result.KVs) { // do not retain the omitted keys while the page is sent
		result.KVs = slices.Clone(result.KVs)
	}
	return result
}

// at returns the keys of a span as of a revision that is not compacted, in order, and their count. A revision of 0 or
// less selects the current keys.
func (s *Store) at(span Span, revision int64) (iter.Seq[*KeyValue], int64) {
	count := s.count(span)
	if revision <= 0 || revision == s.history.Revision {
		return s.Current(span), count
	}

	// Undo the later creations and deletions in the count, and collect the last version of each key that existed at the
	// revision but has been deleted since.
	var deleted []*KeyValue
	for e := range s.lifetimeEventsAfter(span, revision) {
		isCreation := e.Prev == nil
		if isCreation {
			count--
			continue
		}
		count++
		if e.Prev.Create <= revision {
			deleted = append(deleted, e.Prev)
		}
	}
	slices.SortFunc(deleted, FieldKey.compare)
	return s.versionsAt(span, revision, deleted), max(count, 0)
}

// versionsAt returns the versions that the keys of a span had at a revision, in key order. It merges the current keys
// that already existed then with deleted, the sorted last versions of the keys that have been deleted since.
func (s *Store) versionsAt(span Span, revision int64, deleted []*KeyValue) iter.Seq[*KeyValue] {
	return func(yield func(*KeyValue) bool) {
		yieldOldVersion := func(latest *KeyValue) bool {
			old := s.history.versionAt(latest, revision)
			return old == nil || yield(old)
		}

		pending := deleted
		for kv := range s.Current(span) {
			for len(pending) > 0 && pending[0].Key <= kv.Key {
				if !yieldOldVersion(pending[0]) {
					return
				}
				pending = pending[1:]
			}
			if kv.Create <= revision && !yieldOldVersion(kv) {
				return
			}
		}
		for _, kv := range pending {
			if !yieldOldVersion(kv) {
				return
			}
		}
	}
}

// lifetimeEventsAfter returns the creations and deletions in a span after a revision, in any order. It searches the later
// events, or the index of all creations and deletions if that is likely to be shorter.
func (s *Store) lifetimeEventsAfter(span Span, revision int64) iter.Seq[Event] {
	laterBlocks := len(s.history.full) - s.history.blockOf(revision+1) + 1 // including the open block
	laterEvents := laterBlocks * maxBlockEvents
	return func(yield func(Event) bool) {
		if laterEvents < min(s.lifetimes.Len(), int(s.count(span))) {
			for e := range s.history.Events(span, revision+1) {
				if e.changesLifetime() && !yield(e) {
					return
				}
			}
			return
		}

		// Each page of a list visits the rest of the span, so compare offsets, which are in the index itself. Reading
		// the key or the revision of an event is a cache miss.
		firstLater := s.history.bytesBefore(revision + 1)
		end := s.lifetimesEnd(span)
		s.lifetimes.Ascend(lifetimesFrom(span.Key), func(e lifetimeEvent) bool {
			if e.offset == end {
				return false
			}
			return e.offset < firstLater || yield(e.Event)
		})
	}
}

// lifetimesEnd returns the offset of the first event in s.lifetimes that follows a span, or -1 if there is none.
func (s *Store) lifetimesEnd(span Span) int64 {
	offset := int64(-1)
	if span.End == Unbounded {
		return offset
	}
	s.lifetimes.Ascend(lifetimesFrom(max(span.Key, span.End)), func(e lifetimeEvent) bool {
		if span.Contains(e.KV.Key) {
			return true // the span is a single key
		}
		offset = e.offset
		return false
	})
	return offset
}

// lifetimesFrom returns the position in Store.lifetimes at which the events of a key begin.
func lifetimesFrom(key string) lifetimeEvent {
	return lifetimeEvent{Event: Event{KV: &KeyValue{Key: key}}}
}

// count returns the number of current keys in a span without visiting them.
func (s *Store) count(span Span) int64 {
	switch {
	case span.Single() && s.Get(span.Key) == nil:
		return 0
	case span.Single():
		return 1
	case span.End == Unbounded:
		return int64(s.keys.Len() - s.rank(span.Key))
	}
	return int64(max(s.rank(span.End)-s.rank(span.Key), 0))
}

// rank returns the number of keys before key.
func (s *Store) rank(key string) int {
	return sort.Search(s.keys.Len(), func(i int) bool {
		other, _, _ := s.keys.GetAt(i)
		return other >= key
	})
}
