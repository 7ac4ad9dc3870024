package mvcc

import (
	"slices"
	"sort"
	"strings"
)

// All selects every key.
var All = Span{Key: "\x00", End: Unbounded}

// Prefix returns the span of the keys that begin with prefix.
func Prefix(prefix string) Span {
	// The span ends at the prefix with its last byte incremented. Trailing 0xff bytes cannot be incremented, so they
	// are dropped first.
	end := []byte(prefix)
	for len(end) > 0 && end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	if len(end) == 0 {
		// No key follows those with this prefix. An empty prefix starts at the lowest possible key.
		return Span{Key: max(prefix, All.Key), End: Unbounded}
	}
	end[len(end)-1]++
	return Span{Key: prefix, End: string(end)}
}

// end returns the exclusive upper bound of the span, or Unbounded.
func (s Span) end() string {
	if s.Single() {
		return s.Key + "\x00"
	}
	return s.End
}

// reaches reports whether the upper bound a is at least b.
func reaches(a, b string) bool {
	if a == Unbounded {
		return true
	}
	return b != Unbounded && a >= b
}

// SpanSet is an immutable union of spans. The zero value is empty.
type SpanSet struct {
	layers []layer // none is empty, and sets share them
}

// layer is a sorted list of spans with explicit ends, which neither overlap nor touch.
type layer []Span

// Union returns the set of the keys that any of the spans selects. No span may have an empty Key.
func Union(spans ...Span) SpanSet {
	spans = slices.Clone(spans)
	slices.SortFunc(spans, func(a, b Span) int { return strings.Compare(a.Key, b.Key) })
	merged := spans[:0]
	for _, s := range spans {
		if !s.Contains(s.Key) {
			continue // empty
		}
		// Extend the last span of the set if s overlaps or touches it.
		last := len(merged) - 1
		joinsLast := last >= 0 && (merged[last].Contains(s.Key) || merged[last].End == s.Key)
		if !joinsLast {
			merged = append(merged, Span{Key: s.Key, End: s.end()})
		} else if reaches(s.end(), merged[last].End) {
			merged[last].End = s.end()
		}
	}
	if len(merged) == 0 {
		return SpanSet{}
	}
	return SpanSet{layers: []layer{merged}}
}

// Overlay returns the union of sets without copying their spans. A lookup in the result searches each of the sets.
func Overlay(sets ...SpanSet) SpanSet {
	layers := make([]layer, 0, len(sets))
	for _, set := range sets {
		layers = append(layers, set.layers...)
	}
	return SpanSet{layers: layers}
}

// Flatten returns a copy of the set in which a lookup takes a single search.
func (set SpanSet) Flatten() SpanSet { return Union(slices.Concat(set.layers...)...) }

// Len returns the number of spans that the set stores.
func (set SpanSet) Len() (spans int) {
	for _, l := range set.layers {
		spans += len(l)
	}
	return spans
}

// Contains reports whether a key is in the set.
func (set SpanSet) Contains(key string) bool {
	_, ok := set.find(key)
	return ok
}

// Covers reports whether the set contains every key that s selects. A span that selects nothing is covered only if
// its Key is.
func (set SpanSet) Covers(s Span) bool {
	found, ok := set.find(s.Key)
	for ok && !s.Single() && !reaches(found.End, s.End) {
		found, ok = set.find(found.End) // a span of another layer may continue it
	}
	return ok
}

// HasRange reports whether the set contains more than a list of single keys. Two adjacent keys count as a range.
func (set SpanSet) HasRange() bool {
	for _, l := range set.layers {
		if slices.ContainsFunc(l, func(s Span) bool { return s.End != Span{Key: s.Key}.end() }) {
			return true
		}
	}
	return len(set.layers) > 1 && set.Flatten().HasRange()
}

// find returns a span that contains a key.
func (set SpanSet) find(key string) (Span, bool) {
	for _, l := range set.layers {
		i := sort.Search(len(l), func(i int) bool { return l[i].Key > key })
		if i > 0 && l[i-1].Contains(key) {
			return l[i-1], true
		}
	}
	return Span{}, false
}

// CoversLease reports whether the set contains every key that is attached to a lease in a store. It takes one lookup
// per span, however many keys the lease has.
func (set SpanSet) CoversLease(s *Store, lease int64) bool {
	from := ""
	for from != Unbounded {
		kv := s.firstLeased(lease, from)
		if kv == nil {
			break
		}
		covering, ok := set.find(kv.Key)
		if !ok {
			return false
		}
		// All other keys in that span are covered too, so continue after it.
		from = covering.End
	}
	return true
}

// Walk calls f for op and for every operation in both branches of a Txn, including nested ones.
func Walk(op Op, f func(Op)) {
	f(op)
	if t, ok := op.(*Txn); ok {
		for _, branch := range [...][]Op{t.Then, t.Else} {
			for _, inner := range branch {
				Walk(inner, f)
			}
		}
	}
}
