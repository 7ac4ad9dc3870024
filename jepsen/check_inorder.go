package jepsen

import (
	"path"
	"sort"
)

// checkInOrder checks the in-order keys created by POST. Names must be 20-digit store indexes, so that they sort in
// creation order. Names and values must be unique, and a POST sent after another has returned must get a greater name.
func checkInOrder(r *Run, _ Limits) Result {
	c := &collector{checker: "in-order"}
	byDir := map[string][]*Operation{}
	var dirs []string
	for i := range r.History {
		o := &r.History[i]
		if o.Op == List && o.Outcome == OK {
			checkTwice(r, o, c)
		}
		if o.Op != InOrder || o.Outcome != OK {
			continue
		}
		c.operations++
		if byDir[o.Key] == nil {
			dirs = append(dirs, o.Key)
		}
		byDir[o.Key] = append(byDir[o.Key], o)
	}
	sort.Strings(dirs)
	for _, dir := range dirs {
		checkNames(r, byDir[dir], c)
	}
	return c.result()
}

func checkNames(r *Run, posts []*Operation, c *collector) {
	sort.SliceStable(posts, func(a, b int) bool { return posts[a].ModifiedIndex < posts[b].ModifiedIndex })
	for i, o := range posts {
		if path.Base(o.Node) != inOrderName(o.ModifiedIndex) || parent(o.Node) != o.Key {
			c.add(o.Node, o.Return, "%s created %q at index %d; expected the name %s", r.describe(o), o.Node, o.ModifiedIndex, inOrderName(o.ModifiedIndex))
		}
		if i > 0 && posts[i-1].Node == o.Node {
			c.add(o.Node, o.Return, "%s was assigned to two requests: %s and %s", o.Node, r.describe(posts[i-1]), r.describe(o))
		}
	}
	byCall := append([]*Operation(nil), posts...)
	sort.SliceStable(byCall, func(a, b int) bool { return byCall[a].Call < byCall[b].Call })
	sort.SliceStable(posts, func(a, b int) bool { return posts[a].Return < posts[b].Return })
	var last *Operation // the completed POST with the greatest name
	for _, o := range byCall {
		for ; len(posts) > 0 && posts[0].Return < o.Call; posts = posts[1:] {
			if last == nil || posts[0].Node > last.Node {
				last = posts[0]
			}
		}
		if last != nil && o.Node <= last.Node {
			c.add(o.Node, o.Return, "%s created %s, which does not sort after %s, created earlier by %s", r.describe(o), o.Node, last.Node, r.describe(last))
		}
	}
}

// checkTwice checks a listing for two in-order keys with the same value, which means that a POST was applied twice.
func checkTwice(r *Run, o *Operation, c *collector) {
	first := map[string]string{}
	for i := range o.Nodes {
		n := &o.Nodes[i]
		if n.Dir || n.Value == "" || path.Base(n.Key) != inOrderName(n.CreatedIndex) {
			continue
		}
		if before, ok := first[n.Value]; ok {
			c.add(n.Key, o.Return, "%s returned value %q twice: in %s and in %s", r.describe(o), n.Value, before, n.Key)
		}
		first[n.Value] = n.Key
	}
}
