package access

import (
	"cmp"
	"slices"
	"strings"

	"holdfast/kernel/mvcc"
)

const (
	// fewRoles is the number of roles up to which searching each of them is cheap enough.
	fewRoles = 8
	// maxMergedSpans limits the spans that an index copies for users with more roles, which would otherwise grow with
	// the product of users and permissions. It amounts to 1 MiB.
	maxMergedSpans = 1 << 15
)

// kind selects one of the sets of grants.
type kind int

const (
	readKeys  kind = iota // v3 ranges
	writeKeys             // v3 ranges
	readPaths             // v2 patterns without a wildcard
	writePaths
	readPrefixes // v2 patterns with a wildcard
	writePrefixes
	kinds
)

// grants holds the permissions of one or more roles in a searchable form.
type grants [kinds]mvcc.SpanSet

var (
	everything = mvcc.Union(mvcc.All)
	rootGrants = grants{readKeys: everything, writeKeys: everything, readPrefixes: everything, writePrefixes: everything}
)

func newGrants(r *Role) (g grants) {
	var read, write []mvcc.Span
	for _, permission := range r.Ranges {
		if permission.Read {
			read = append(read, permission.Span)
		}
		if permission.Write {
			write = append(write, permission.Span)
		}
	}
	g[readKeys], g[writeKeys] = mvcc.Union(read...), mvcc.Union(write...)
	g[readPaths], g[readPrefixes] = patternSets(r.Read)
	g[writePaths], g[writePrefixes] = patternSets(r.Write)
	return g
}

// patternSets returns the v2 paths that the patterns without and with a wildcard match.
func patternSets(patterns []string) (paths, prefixes mvcc.SpanSet) {
	var exact, wild []mvcc.Span
	for _, pattern := range patterns {
		if prefix, wildcard := strings.CutSuffix(pattern, "*"); wildcard {
			wild = append(wild, mvcc.Prefix(prefix))
		} else if pattern != "" {
			exact = append(exact, mvcc.Span{Key: pattern})
		}
	}
	return mvcc.Union(exact...), mvcc.Union(wild...)
}

// grantList stands for the union of its elements.
type grantList []*grants

func (list grantList) set(k kind) mvcc.SpanSet {
	if len(list) == 1 {
		return list[0][k]
	}
	sets := make([]mvcc.SpanSet, len(list))
	for i, g := range list {
		sets[i] = g[k]
	}
	return mvcc.Overlay(sets...)
}

func (list grantList) spans() (count int) {
	for _, g := range list {
		for _, set := range g {
			count += set.Len()
		}
	}
	return count
}

// index makes the cost of a check logarithmic in the number of permissions. It is immutable, and never affects a result.
type index struct {
	roles  []grants     // in the order of Access.Roles
	merged []mergedList // sorted by compareLists
}

// mergedList holds the permissions of a list of more than fewRoles roles.
type mergedList struct {
	roles  []string
	grants grantList // one element
}

// newIndex indexes each role. It then merges the roles of the users with the most roles, within maxMergedSpans.
func newIndex(a *Access) *index {
	x := &index{roles: make([]grants, len(a.Roles))}
	for i := range a.Roles {
		x.roles[i] = newGrants(&a.Roles[i])
	}

	var lists [][]string
	for _, user := range a.Users {
		if len(user.Roles) > fewRoles {
			lists = append(lists, user.Roles)
		}
	}
	slices.SortFunc(lists, compareLists)
	budget := maxMergedSpans
	for _, roles := range slices.CompactFunc(lists, slices.Equal) {
		list := x.lookup(a, roles)
		if len(list) > 1 {
			spans := list.spans()
			if spans > budget {
				continue
			}
			budget -= spans
			union := new(grants)
			for k := range kinds {
				union[k] = list.set(k).Flatten()
			}
			list = grantList{union}
		}
		x.merged = append(x.merged, mergedList{roles: roles, grants: list})
	}
	return x
}

// compareLists orders lists of roles, the longest first.
func compareLists(a, b []string) int {
	if len(a) != len(b) || &a[0] == &b[0] { // callers usually pass a user's own list
		return cmp.Compare(len(b), len(a))
	}
	return slices.Compare(a, b)
}

// lookup returns the permissions of each stored role, or only rootGrants.
func (x *index) lookup(a *Access, roles []string) grantList {
	list := make(grantList, 0, len(roles))
	for _, name := range roles {
		if name == RootName {
			return append(list[:0], &rootGrants)
		}
		if i, found := slices.BinarySearchFunc(a.Roles, name, compareRole); found {
			list = append(list, &x.roles[i])
		}
	}
	return list
}

// grantsOf returns the permissions of roles. It is slow on a version that the kernel has not installed.
func (a *Access) grantsOf(roles []string) grantList {
	x := a.index
	if x == nil {
		x = newIndex(a)
	}
	compare := func(m mergedList, roles []string) int { return compareLists(m.roles, roles) }
	if i, found := slices.BinarySearchFunc(x.merged, roles, compare); found {
		return x.merged[i].grants
	}
	return x.lookup(a, roles)
}
