package etcdv2

import (
	"path"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// checkInOrder checks the in-order keys created by POST. Names must be 20-digit store indexes, so that they sort in
// creation order. Names and values must be unique, and a POST sent after another has returned must get a greater name.
func checkInOrder(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "in-order"}
	var posts []observedIndex
	named := map[string]*jepsen.Operation{}
	for i := range r.History {
		o := &r.History[i]
		if o.Op == jepsen.List && o.Outcome == jepsen.OK {
			checkDuplicates(r, o, c)
		}
		if o.Op != jepsen.InOrder || o.Outcome != jepsen.OK {
			continue
		}
		c.Operations++
		if path.Base(o.Node) != inOrderName(o.ModifiedIndex) || parent(o.Node) != o.Key {
			c.Add(anomaly.InvalidResponse, o.Node, o.Return, "%s created %q at index %d; expected the name %s",
				r.Describe(o), o.Node, o.ModifiedIndex, inOrderName(o.ModifiedIndex))
		}
		if other := named[o.Node]; other != nil {
			c.Add(anomaly.InvalidTransition, o.Node, o.Return, "%s was assigned to two requests: %s and %s",
				o.Node, r.Describe(other), r.Describe(o))
		}
		named[o.Node] = o
		posts = append(posts, observedIndex{o: o, index: o.ModifiedIndex, at: o.Return})
	}
	for next, last := range highestBefore(posts, posts) {
		if o := next.o; last.o != nil && next.index <= last.index {
			c.Add(anomaly.ReorderedWrite, o.Node, o.Return,
				"%s created %s, which does not sort after %s, created earlier by %s",
				r.Describe(o), o.Node, last.o.Node, r.Describe(last.o))
		}
	}
	return c.Result()
}

// checkDuplicates checks a listing for two in-order keys with the same value, which means that a POST was applied twice.
func checkDuplicates(r *jepsen.Run, o *jepsen.Operation, c *jepsen.Collector) {
	first := map[string]string{}
	for i := range o.Nodes {
		n := &o.Nodes[i]
		if n.Dir || n.Value == "" || path.Base(n.Key) != inOrderName(n.CreatedIndex) {
			continue
		}
		if before, ok := first[n.Value]; ok {
			c.Add(anomaly.DuplicateWrite, n.Key, o.Return, "%s returned value %q twice: in %s and in %s",
				r.Describe(o), n.Value, before, n.Key)
		}
		first[n.Value] = n.Key
	}
}
