package tree

import (
	"strings"

	"holdfast/kernel/clustertime"
)

const (
	// MaxPathBytes is the maximum length of a canonical path.
	MaxPathBytes = 16 << 10
	// MaxDepth is the maximum number of components in a path.
	MaxDepth = 512
	// MaxValueBytes is the maximum length of a value.
	MaxValueBytes = 1 << 20
	// ItemOverheadBytes is the size charged per item in addition to its name and value. It covers the node and its
	// slots in the tree and the expiry queue. The queue slot is charged even without a TTL, so that a refresh never
	// grows the store.
	ItemOverheadBytes = 192
)

// Index is the store index, etcd's X-Etcd-Index. Every successful change of the store increments it.
type Index uint64

// Node is a key or a directory. Nodes are immutable: each change stores a new node in place of
// the old one.
type Node struct {
	// Path is canonical, such as "/a/b": no component is empty, "." or "..".
	Path string
	// Value is the value of a key. Directories have none.
	Value string
	// Created and Modified are the store indices at which the node was created and last
	// changed.
	Created, Modified Index
	// Deadline is the cluster time at which the node expires. 0 means never.
	Deadline clustertime.Time
	Dir      bool
}

// Name returns the last element of the path.
func (n *Node) Name() string { return n.Path[strings.LastIndexByte(n.Path, '/')+1:] }

// Hidden reports whether listings omit the node because its name starts with "_".
func (n *Node) Hidden() bool { return strings.HasPrefix(n.Name(), "_") }

// Size returns how many bytes the node counts against the quota, without its descendants. A nil node has size 0.
func (n *Node) Size() int64 {
	if n == nil {
		return 0
	}
	return ItemSize(n.Path, n.Value)
}

// ItemSize returns how many bytes a node, or any other named value, counts against the quota.
func ItemSize(name, value string) int64 {
	return int64(ItemOverheadBytes + len(name) + len(value))
}
