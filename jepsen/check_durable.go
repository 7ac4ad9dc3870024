package jepsen

import (
	"cmp"
	"math"
	"slices"
)

// checkDurable detects lost writes, using only store indexes for ordering. Every acknowledged write must be in the
// committed log, and the final read of its key must return that write or a later one.
func checkDurable(r *Run, _ Limits) Result {
	c := &collector{checker: "durable"}
	removed := map[string]uint64{} // index of the last removal of each key or directory
	l, latest := newEventLog(r, nil), lastReads(r.History)
	for g := range l.all {
		if removes(g.Action) {
			removed[g.Key] = g.Index
		}
	}
	for i := range r.History {
		o := &r.History[i]
		if o.Op.Reads() || o.Outcome != OK || o.ModifiedIndex == 0 {
			continue
		}
		c.operations++
		key := cmp.Or(o.Node, o.Key)
		if g := l.at(o.ModifiedIndex); len(r.Commits) > 0 && o.Op != Refresh && (g == nil || g.Key != key || g.Value != o.Arg) {
			c.add(key, o.Return, "%s was acknowledged at index %d, but no member applied it", r.describe(o), o.ModifiedIndex)
			continue
		}
		if actionOf[o.Op] == actionDelete || o.Op == CAD || o.Op == MakeDir || o.Op == SetDir || l.restores.undid(key, o.Dir, o.ModifiedIndex, math.MaxUint64) {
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
	gone := len(r.Commits) == 0 // whether the key may have been removed after the write
	for path := range ancestry(key) {
		gone = gone || removed[path] > o.ModifiedIndex
	}
	for path := range ancestry(key) {
		look := l[path]
		if look != nil && look.Call > o.Return && (path == key || look.Op == List && !hiddenBelow(key, path)) {
			index, there := shownIndex(look, key)
			switch {
			case there && index < o.ModifiedIndex:
				c.add(key, look.Return, "%s was acknowledged at index %d, but later %s still returned index %d", r.describe(o), o.ModifiedIndex, r.describe(look), index)
			case !there && !gone:
				c.add(key, look.Return, "%s was acknowledged at index %d, but later %s did not find the key, which was never deleted", r.describe(o), o.ModifiedIndex, r.describe(look))
			}
			return
		}
	}
}

// shownIndex returns the modifiedIndex of key in the result of a read. For a directory it returns the maximum value,
// because changes to children do not update a directory's index.
func shownIndex(look *Operation, key string) (uint64, bool) {
	shown := Node{Key: look.Key, Dir: look.Dir, ModifiedIndex: look.ModifiedIndex}
	if i := slices.IndexFunc(look.Nodes, func(n Node) bool { return n.Key == key }); i >= 0 {
		shown = look.Nodes[i]
	}
	if shown.Dir {
		shown.ModifiedIndex = math.MaxUint64
	}
	return shown.ModifiedIndex, !look.Missing && shown.Key == key
}
