package kernel

import "holdfast/kernel/sorted"

// tree stores all nodes except the root in one ordered map, by path. The descendants of a
// directory d are exactly the range [d+"/", d+"0"), because '0' follows '/'. A copy costs O(1)
// and shares its pages until one side writes.
type tree struct {
	nodes sorted.Map[string, *Node]
	size  int64 // the sum of Node.Size
}

func newTree() tree { return tree{nodes: sorted.NewMap[string, *Node]()} }

func (t tree) copy() tree { return tree{nodes: t.nodes.Copy(), size: t.size} }

func (t *tree) set(n *Node) {
	old, _ := t.nodes.Set(n.Path, n)
	t.size += n.Size() - old.Size()
}

func (t *tree) delete(path string) {
	old, _ := t.nodes.Delete(path)
	t.size -= old.Size()
}

func (t tree) get(path string) *Node {
	n, _ := t.nodes.Get(path)
	return n
}

func (t tree) hasChildren(path string) bool {
	found := false
	t.ascendBelow(path, func(*Node) bool { found = true; return false })
	return found
}

// ascendBelow calls f for every descendant of the directory at path, in path order, until f
// returns false.
func (t tree) ascendBelow(path string, f func(*Node) bool) {
	prefix := path + "/"
	if path == "/" {
		prefix = "/"
	}
	t.nodes.Ascend(prefix, func(key string, n *Node) bool {
		return len(key) > len(prefix) && key[:len(prefix)] == prefix && f(n)
	})
}

// resolve returns the node at path. If there is none, the error reports the first obstacle on a walk from the root: a
// missing component, or a key in place of a directory.
func (t tree) resolve(path string, index StoreIndex) (*Node, *Error) {
	if n := t.get(path); n != nil {
		return n, nil
	}
	for i := 1; i < len(path); i++ {
		if path[i] != '/' {
			continue
		}
		n := t.get(path[:i])
		if n == nil {
			return nil, &Error{Code: CodeKeyNotFound, Cause: path[:i], Index: index}
		}
		if !n.Dir {
			return nil, &Error{Code: CodeNotDir, Cause: path[:i], Index: index}
		}
	}
	return nil, &Error{Code: CodeKeyNotFound, Cause: path, Index: index}
}

// nearestAncestor returns the deepest existing ancestor of path (nil for the root), and the number and total length of
// the missing paths in between. It searches upward, because the parent usually exists.
func (t tree) nearestAncestor(path string) (ancestor *Node, missing, missingBytes int) {
	for p := parentOf(path); p != "/"; p = parentOf(p) {
		if n := t.get(p); n != nil {
			return n, missing, missingBytes
		}
		missing++
		missingBytes += len(p)
	}
	return nil, missing, missingBytes
}

func (t *tree) below(path string) []*Node {
	var list []*Node
	t.ascendBelow(path, func(n *Node) bool { list = append(list, n); return true })
	return list
}
