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

func (s *Store) selectKeys(r *Range) selection {
	if r.Single() && r.Revision <= 0 {
		return selection{request: r, single: s.Get(r.Key)}
	}
	return selection{request: r, view: s.View()}
}

// Page returns the keys that a Range selected. It is safe to call while the store changes. Counting takes O(log² n).
// At an old revision, it also visits changes within the span; see Store.lifetimeEventsAfter.
func (r *Result) Page() (p Page) {
	q := r.selection.request
	if view := r.selection.view; view != nil {
		keys, count := view.at(q.Span, q.Revision)
		return q.page(keys, count)
	}
	if kv := r.selection.single; kv != nil {
		p.Count = 1
		if !q.CountOnly && q.accepts(kv) {
			p.KVs = []*KeyValue{kv}
		}
	}
	return p
}

func (r *Range) page(keys iter.Seq[*KeyValue], count int64) Page {
	p := Page{Count: count}
	if r.CountOnly {
		return p
	}
	needed := count
	sorted := r.SortBy == FieldKey && !r.Descending
	if sorted && r.Limit > 0 && r.Limit < count {
		needed = r.Limit + 1 // one more key determines More
	}
	p.KVs = make([]*KeyValue, 0, needed)
	for kv := range keys {
		if r.accepts(kv) {
			p.KVs = append(p.KVs, kv)
			if int64(len(p.KVs)) == needed {
				break
			}
		}
	}
	if !sorted {
		slices.SortFunc(p.KVs, func(a, b *KeyValue) int {
			order := r.SortBy.compare(a, b)
			if r.Descending {
				order = -order
			}
			return cmp.Or(order, cmp.Compare(a.Key, b.Key))
		})
	}
	p.More = r.Limit > 0 && int64(len(p.KVs)) > r.Limit
	if p.More {
		p.KVs = p.KVs[:r.Limit]
	}
	if cap(p.KVs) > 2*len(p.KVs) { // do not retain the omitted keys while the page is sent
		p.KVs = slices.Clone(p.KVs)
	}
	return p
}

// at returns the keys of a span as of a revision that is not compacted, in order, and their count. It merges the current
// keys that existed then with those that have been deleted since, and follows each back to that revision.
func (s *Store) at(span Span, revision int64) (iter.Seq[*KeyValue], int64) {
	count := s.count(span)
	if revision <= 0 || revision == s.history.Revision {
		return s.current(span), count
	}
	var deleted []*KeyValue // the last version of each key
	for e := range s.lifetimeEventsAfter(span, revision) {
		if e.Prev == nil {
			count--
			continue
		}
		count++
		if e.Prev.Create <= revision {
			deleted = append(deleted, e.Prev)
		}
	}
	slices.SortFunc(deleted, FieldKey.compare)
	merged := func(yield func(*KeyValue) bool) {
		yieldOld := func(kv *KeyValue) bool {
			old := s.history.versionAt(kv, revision)
			return old == nil || yield(old)
		}
		rest := deleted
		for kv := range s.current(span) {
			for ; len(rest) > 0 && rest[0].Key <= kv.Key; rest = rest[1:] {
				if !yieldOld(rest[0]) {
					return
				}
			}
			if kv.Create <= revision && !yieldOld(kv) {
				return
			}
		}
		slices.Values(rest)(yieldOld)
	}
	return merged, max(count, 0)
}

// lifetimeEventsAfter returns the creations and deletions in a span after a revision, in any order. It searches the later
// events, or the index of all creations and deletions if that is likely to be shorter.
func (s *Store) lifetimeEventsAfter(span Span, revision int64) iter.Seq[Event] {
	laterEvents := (len(s.history.full) - s.history.blockOf(revision+1) + 1) * maxBlockEvents
	return func(yield func(Event) bool) {
		if laterEvents < min(s.lifetimes.Len(), int(s.count(span))) {
			for e := range s.history.Events(span, revision+1) {
				if e.changesLifetime() && !yield(e) {
					return
				}
			}
			return
		}
		first := lifetimeEvent{Event: Event{KV: &KeyValue{Key: span.Key}}}
		s.lifetimes.Ascend(first, func(e lifetimeEvent) bool {
			return span.Contains(e.KV.Key) && (e.KV.Mod <= revision || yield(e.Event))
		})
	}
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
