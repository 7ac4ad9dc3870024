package jepsen

import (
	"math"
	"sort"
)

// checkDurable detects lost writes, using only store indexes for ordering. Every acknowledged write must be in the
// committed log, and the final read of its key must return that write or a later one.
func checkDurable(r *Run, _ Limits) Result {
	c := &collector{checker: "durable"}
	type change struct {
		index      uint64
		key, value string
	}
	committed := map[change]bool{}
	removed := map[string]uint64{} // index of the last removal of each key or directory
	for i := range r.Commits {
		for j := range r.Commits[i].Events {
			e := &r.Commits[i].Events[j]
			committed[change{e.Index, e.Key, e.Value}] = true
			if removes(e.Action) {
				removed[e.Key] = max(removed[e.Key], e.Index)
			}
		}
	}
	latest, restored := lastReads(r.History), restoresOf(r.Commits)
	for i := range r.History {
		o := &r.History[i]
		if o.Op.Reads() || o.Outcome != OK || o.ModifiedIndex == 0 {
			continue
		}
		c.operations++
		key := o.Key
		if o.Node != "" {
			key = o.Node
		}
		if len(r.Commits) > 0 && o.Op != Refresh && !committed[change{o.ModifiedIndex, key, o.Arg}] {
			c.add(key, o.Return, "%s was acknowledged at index %d, but no member applied it", r.describe(o), o.ModifiedIndex)
			continue
		}
		if actionOf[o.Op] == actionDelete || o.Op == CAD || o.Op == MakeDir || o.Op == SetDir || restored.undid(key, o.Dir, o.ModifiedIndex, math.MaxUint64) {
			continue
		}
		latest.check(r, o, key, removed, c)
	}
	return c.result()
}

// looks maps each key to its last quorum read.
type looks map[string]*Operation

func lastReads(h History) looks {
	l := looks{}
	for i := range h {
		o := &h[i]
		if (o.Op == Read || o.Op == List) && o.Outcome == OK && (l[o.Key] == nil || o.Call > l[o.Key].Call) {
			l[o.Key] = o
		}
	}
	return l
}

// check reports a finding if the last read of the key, or of an ancestor directory, contradicts an acknowledged write.
func (l looks) check(r *Run, o *Operation, key string, removed map[string]uint64, c *collector) {
	gone := func() bool { // reports whether the key was removed after the write
		for path := key; ; path = parent(path) {
			if removed[path] > o.ModifiedIndex {
				return true
			}
			if path == "/" {
				return len(r.Commits) == 0
			}
		}
	}
	for path := key; ; path = parent(path) {
		look := l[path]
		if look != nil && look.Call > o.Return && (path == key || look.Op == List && !hiddenBelow(key, path)) {
			index, there := shownIndex(look, key)
			switch {
			case there && index < o.ModifiedIndex:
				c.add(key, look.Return, "%s was acknowledged at index %d, but later %s still returned index %d", r.describe(o), o.ModifiedIndex, r.describe(look), index)
			case !there && !gone():
				c.add(key, look.Return, "%s was acknowledged at index %d, but later %s did not find the key, which was never deleted", r.describe(o), o.ModifiedIndex, r.describe(look))
			}
			return
		}
		if path == "/" {
			return
		}
	}
}

// shownIndex returns the modifiedIndex of key in the result of a read. For a directory it returns the maximum value,
// because changes to children do not update a directory's index.
func shownIndex(look *Operation, key string) (uint64, bool) {
	if look.Missing {
		return 0, false
	}
	if look.Key == key {
		if look.Dir {
			return math.MaxUint64, true
		}
		return look.ModifiedIndex, true
	}
	i := sort.Search(len(look.Nodes), func(i int) bool { return look.Nodes[i].Key >= key })
	if i < len(look.Nodes) && look.Nodes[i].Key == key {
		if look.Nodes[i].Dir {
			return math.MaxUint64, true
		}
		return look.Nodes[i].ModifiedIndex, true
	}
	return 0, false
}
