package tree

import "errors"

// Loader builds a tree from saved nodes that are sorted by path. Its errors describe what is wrong with a node.
type Loader struct {
	// Tree holds the nodes that have been added.
	Tree Tree
	// Modified is the highest Node.Modified so far.
	Modified Index

	lastPath string
	knownDir string // the last directory that was found to exist
}

// NewLoader returns a loader with an empty tree.
func NewLoader() Loader { return Loader{Tree: New()} }

// Check validates the next node without adding it. Unlike Add, it cannot tell whether the node's directory exists.
func (l *Loader) Check(n *Node) error {
	switch {
	case n.Path <= l.lastPath:
		return errors.New("order of nodes")
	case n.Created > n.Modified:
		return errors.New("indices of a node")
	}
	l.lastPath = n.Path
	l.Modified = max(l.Modified, n.Modified)
	return nil
}

// Add validates and adds the next node.
func (l *Loader) Add(n *Node) error {
	if err := l.Check(n); err != nil {
		return err
	}

	// Parents sort before their children, so the node's directory must already be loaded. knownDir saves looking it up
	// again for each sibling.
	dir := Parent(n.Path)
	if dir != "/" && dir != l.knownDir {
		if parent := l.Tree.Get(dir); parent == nil || !parent.Dir {
			return errors.New("a node without its directory")
		}
		l.knownDir = dir
	}
	l.Tree.nodes.Load(n.Path, n)
	l.Tree.track(n)
	return nil
}
