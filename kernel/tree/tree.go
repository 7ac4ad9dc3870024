package tree

import (
	"strings"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/sorted"
)

// Tree stores all nodes except the root in one ordered map, by path. The descendants of a directory d are exactly the
// range [d+"/", d+"0"), because '0' follows '/'.
//
// It is not safe for concurrent use, except for the result of [Tree.View].
type Tree struct {
	nodes     sorted.Map[string, *Node]
	deadlines clustertime.Queue[string] // the paths of the nodes that have a TTL; not set in a view
	size      int64                     // the sum of Node.Size
}

// New returns a tree that contains only the root.
func New() Tree {
	return Tree{nodes: sorted.NewMap[string, *Node](), deadlines: clustertime.NewQueue[string]()}
}

// Copy returns an independent copy in O(1). It shares its pages until one side writes.
func (t *Tree) Copy() Tree {
	return Tree{nodes: t.nodes.Copy(), deadlines: t.deadlines.Copy(), size: t.size}
}

// View returns a read-only copy in O(1), which is safe for concurrent use while the tree changes. Copy, View and
// Deadlines must not be called on it.
func (t *Tree) View() Tree { return Tree{nodes: t.nodes.Copy(), size: t.size} }

// Repack lets the garbage collector free the loaded nodes once they are replaced; see [sorted.Map.Repack].
// It takes O(n).
func (t *Tree) Repack() { t.nodes.Repack() }

// Len returns the number of nodes, without the root.
func (t *Tree) Len() int { return t.nodes.Len() }

// Size returns how many bytes the nodes count against the quota.
func (t *Tree) Size() int64 { return t.size }

// Deadlines returns the paths of the nodes that have a TTL. The caller must not modify the queue.
func (t *Tree) Deadlines() clustertime.Queue[string] { return t.deadlines }

// Get returns the node at path, or nil if there is none or path is the root.
func (t *Tree) Get(path string) *Node {
	n, _ := t.nodes.Get(path)
	return n
}

// Put adds or replaces a node, and creates its missing parent directories. No ancestor may be a key, and a key must not
// replace a directory that has children.
func (t *Tree) Put(n *Node) {
	old, replaced := t.nodes.Set(n.Path, n)
	if replaced {
		t.untrack(old)
	} else {
		t.createParents(n)
	}
	t.track(n)
}

func (t *Tree) createParents(n *Node) {
	for path := Parent(n.Path); path != "/" && t.Get(path) == nil; path = Parent(path) {
		// A substring would keep the key's whole path in memory.
		dir := &Node{Path: strings.Clone(path), Created: n.Created, Modified: n.Created, Dir: true}
		t.nodes.Set(dir.Path, dir)
		t.track(dir)
	}
}

// Delete removes the node at path with all its descendants. It does nothing if there is none.
func (t *Tree) Delete(path string) {
	old, ok := t.nodes.Delete(path)
	if !ok {
		return
	}
	t.untrack(old)
	if !old.Dir {
		return
	}
	for _, n := range t.ListDescendants(path) {
		t.nodes.Delete(n.Path)
		t.untrack(n)
	}
}

// track adds a stored node to the size and the deadlines.
func (t *Tree) track(n *Node) {
	t.size += n.Size()
	if n.Deadline != 0 {
		t.deadlines.Add(n.Path, n.Deadline)
	}
}

// untrack undoes track.
func (t *Tree) untrack(n *Node) {
	t.size -= n.Size()
	if n.Deadline != 0 {
		t.deadlines.Remove(n.Path, n.Deadline)
	}
}

// Scan calls f for every node in path order, until f returns false.
func (t *Tree) Scan(f func(path string, n *Node) bool) { t.nodes.Scan(f) }

// Children calls f for each direct child of the directory dir whose path is not less than from, in name order, until f
// returns false.
func (t *Tree) Children(dir, from string, f func(*Node) bool) {
	prefix := childPrefix(dir)
	cursor := t.nodes.Cursor()
	for ok := cursor.Seek(max(prefix, from)); ok; {
		path := cursor.Key()
		if !strings.HasPrefix(path, prefix) {
			return
		}
		if i := strings.IndexByte(path[len(prefix):], '/'); i >= 0 {
			// This is a descendant of a child. Skip all of them: '0' is the character that follows '/'.
			childPath := path[:len(prefix)+i]
			ok = cursor.Seek(childPath + "0")
			continue
		}
		if path != prefix && !f(cursor.Value()) {
			return
		}
		ok = cursor.Next()
	}
}

// HasChildren reports whether the directory dir is not empty.
func (t *Tree) HasChildren(dir string) bool {
	found := false
	t.Descendants(dir, func(*Node) bool {
		found = true
		return false
	})
	return found
}

// Descendants calls f for every node below the directory dir, in path order, until f returns false.
func (t *Tree) Descendants(dir string, f func(*Node) bool) {
	prefix := childPrefix(dir)
	t.nodes.Ascend(prefix, func(path string, n *Node) bool {
		return strings.HasPrefix(path, prefix) && f(n)
	})
}

// Ascend calls f for every node whose path is not less than from, in path order, until f returns false.
func (t *Tree) Ascend(from string, f func(*Node) bool) {
	t.nodes.Ascend(from, func(_ string, n *Node) bool { return f(n) })
}

// ListDescendants returns the nodes below the directory dir, in path order.
func (t *Tree) ListDescendants(dir string) []*Node {
	var list []*Node
	t.Descendants(dir, func(n *Node) bool {
		list = append(list, n)
		return true
	})
	return list
}

// NearestAncestor returns the deepest existing ancestor of path (nil for the root), and the number and total length of
// the missing paths in between. It searches upward, because the parent usually exists.
func (t *Tree) NearestAncestor(path string) (ancestor *Node, missing, missingBytes int) {
	for p := Parent(path); p != "/"; p = Parent(p) {
		if n := t.Get(p); n != nil {
			return n, missing, missingBytes
		}
		missing++
		missingBytes += len(p)
	}
	return nil, missing, missingBytes
}

// childPrefix returns what the paths of all descendants of dir start with.
func childPrefix(dir string) string {
	if dir == "/" {
		return "/"
	}
	return dir + "/"
}
