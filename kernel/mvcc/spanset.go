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
	spans []Span // sorted, with explicit ends; they neither overlap nor touch
}

// Union returns the set of the keys that any of the spans selects. No span may have an empty Key.
func Union(spans ...Span) (set SpanSet) {
	byKey := func(a, b Span) int { return strings.Compare(a.Key, b.Key) }
	for _, s := range slices.SortedFunc(slices.Values(spans), byKey) {
		if !s.Contains(s.Key) {
			continue // empty
		}
		// Extend the last span of the set if s overlaps or touches it.
		last := len(set.spans) - 1
		joinsLast := last >= 0 && (set.spans[last].Contains(s.Key) || set.spans[last].End == s.Key)
		if !joinsLast {
			set.spans = append(set.spans, Span{Key: s.Key, End: s.end()})
		} else if reaches(s.end(), set.spans[last].End) {
			set.spans[last].End = s.end()
		}
	}
	return set
}

// Covers reports whether the set contains every key that s selects. A span that selects nothing is covered only if
// its Key is.
func (set SpanSet) Covers(s Span) bool {
	found, ok := set.find(s.Key)
	return ok && reaches(found.End, s.end())
}

// HasRange reports whether the set contains more than a list of single keys.
func (set SpanSet) HasRange() bool {
	return slices.ContainsFunc(set.spans, func(s Span) bool { return s.End != Span{Key: s.Key}.end() })
}

// find returns the span that contains a key.
func (set SpanSet) find(key string) (Span, bool) {
	i := sort.Search(len(set.spans), func(i int) bool { return set.spans[i].Key > key })
	if i == 0 || !set.spans[i-1].Contains(key) {
		return Span{}, false
	}
	return set.spans[i-1], true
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
