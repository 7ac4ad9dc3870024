package watch

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"holdfast/kernel/mvcc"
)

// maxPrefixBytes limits the prefixes of a v3Index, and with them the lookups per key.
const maxPrefixBytes = 256

// v3Index finds the watches of a key without visiting the others. It groups the watches by the prefix that all keys of
// their span share, so a key can only match the groups of its own prefixes.
type v3Index struct {
	groups map[string]*v3Group
	// groupsByLength counts the groups by the length of their prefix. Most lengths have none.
	groupsByLength [maxPrefixBytes + 1]int32
	searches       uint64
}

type v3Group struct {
	watches list[*v3Watch]
	search  uint64 // the last search that visited the group
}

// prefixOf returns a prefix that all keys of a span share. It has at most maxPrefixBytes, and may be empty.
func prefixOf(span mvcc.Span) string {
	prefix := span.Key[:min(len(span.Key), maxPrefixBytes)]
	switch {
	case span.Single():
		return prefix
	case span.End == mvcc.Unbounded:
		return ""
	}
	// Every key between the two bounds starts with their common prefix.
	common := 0
	for common < len(prefix) && common < len(span.End) && prefix[common] == span.End[common] {
		common++
	}
	return prefix[:common]
}

func (x *v3Index) add(w *v3Watch) {
	prefix := prefixOf(w.Span)
	group := x.groups[prefix]
	if group == nil {
		group = new(v3Group)
		x.groups[strings.Clone(prefix)] = group // the group may outlive w, and must not retain a long key
		x.groupsByLength[len(prefix)]++
	}
	group.watches = group.watches.with(w)
}

func (x *v3Index) remove(w *v3Watch) {
	prefix := prefixOf(w.Span)
	group := x.groups[prefix]
	group.watches = group.watches.without(w)
	if len(group.watches) == 0 {
		delete(x.groups, prefix)
		x.groupsByLength[len(prefix)]--
	}
}

// matching returns each watch whose span contains one of the sorted keys, once.
func (x *v3Index) matching(keys []string) iter.Seq[*v3Watch] {
	return func(yield func(*v3Watch) bool) {
		for _, group := range x.groupsOf(keys) {
			for _, w := range group.watches {
				// If the span contains any of the keys, it contains the first one at or after its start.
				i, _ := slices.BinarySearch(keys, w.Key)
				matches := i < len(keys) && w.Contains(keys[i])
				if matches && !yield(w) {
					return
				}
			}
		}
	}
}

// groupsOf returns each group whose prefix is a prefix of one of the keys, once.
func (x *v3Index) groupsOf(keys []string) (groups []*v3Group) {
	// Each group is stamped with the number of the search that last found it, which avoids a set of visited groups.
	x.searches++
	for _, key := range keys {
		longestPrefix := min(len(key), maxPrefixBytes)
		for length, groupCount := range x.groupsByLength[:longestPrefix+1] {
			if groupCount == 0 {
				continue
			}
			group := x.groups[key[:length]]
			if group != nil && group.search != x.searches {
				group.search = x.searches
				groups = append(groups, group)
			}
		}
	}
	return groups
}

// all returns all watches. Their order does not depend on map iteration, so that simulations are repeatable.
func (x *v3Index) all() (watches []*v3Watch) {
	for _, prefix := range slices.Sorted(maps.Keys(x.groups)) {
		watches = append(watches, x.groups[prefix].watches...)
	}
	return watches
}
