package kernel

import "strings"

// LogIndex is the position of an entry in the Raft log.
type LogIndex uint64

// StoreIndex is etcd's X-Etcd-Index. Every successful change of the store increments it.
type StoreIndex uint64

// Node is a key or a directory. Nodes are immutable: each change stores a new node in place of
// the old one.
type Node struct {
	// Path is canonical, such as "/a/b": no component is empty, "." or "..".
	Path string
	// Value is the value of a key. Directories have none.
	Value string
	// Created and Modified are the store indices at which the node was created and last
	// changed.
	Created, Modified StoreIndex
	// Deadline is the cluster time at which the node expires. 0 means never.
	Deadline Time
	Dir      bool
}

// Name returns the last element of the path.
func (n *Node) Name() string { return n.Path[strings.LastIndexByte(n.Path, '/')+1:] }

// Hidden reports whether listings omit the node because its name starts with "_".
func (n *Node) Hidden() bool { return strings.HasPrefix(n.Name(), "_") }

// parentOf returns the directory that contains path, which is "/" at the top level.
func parentOf(path string) string {
	if i := strings.LastIndexByte(path, '/'); i > 0 {
		return path[:i]
	}
	return "/"
}

// ValidPath reports whether path is canonical (see Node.Path) and within MaxPathBytes and MaxDepth.
func ValidPath(path string) bool {
	depth, canonical := countComponents(path)
	return canonical && depth <= MaxDepth && len(path) <= MaxPathBytes
}

// countComponents returns the number of components in path, and whether path is canonical (see Node.Path).
func countComponents(path string) (depth int, canonical bool) {
	if path == "/" {
		return 0, true
	}
	if path == "" || path[0] != '/' {
		return 0, false
	}
	for i := 0; i < len(path); {
		j := i + 1
		for j < len(path) && path[j] != '/' {
			j++
		}
		switch path[i+1 : j] {
		case "", ".", "..":
			return 0, false
		}
		depth++
		i = j
	}
	return depth, true
}
