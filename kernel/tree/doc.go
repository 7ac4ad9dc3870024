// Package tree stores the key space of etcd's v2 API: a [Tree] of keys and directories, and the [History] of recent
// events that watches read. Both can be copied in O(1), so that readers work on immutable views.
//
// The v2 operations, with their conditions, quota checks and error codes, are kernel.KeyCommand. Like the rest of the
// kernel, this package is deterministic.
package tree
