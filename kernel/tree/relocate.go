package tree

import "strings"

// Relocate visits the nodes from a path on, until their size reaches maxBytes, and replaces those that were modified before an
// index with copies in new memory. It returns the path at which to continue, or "" after the last one.
func (t *Tree) Relocate(from string, maxBytes int64, before Index) (next string) {
	// A page can keep replaced nodes in memory until it is copied. Iterating over a view makes the tree copy its pages.
	view := t.View()
	view.Ascend(from, func(n *Node) bool {
		if maxBytes <= 0 {
			next = n.Path
			return false
		}
		maxBytes -= n.Size()
		if n.Modified < before {
			moved := *n
			moved.Path, moved.Value = strings.Clone(n.Path), strings.Clone(n.Value)
			t.Put(&moved)
		}
		return true
	})
	return next
}
