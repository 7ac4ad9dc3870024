// Package mvcc is the multi-version key-value store behind etcd's v3 API. Like the rest of the kernel, it is
// deterministic and takes no locks. Its semantics are those of etcd 3.7 (https://etcd.io/docs/v3.7/learning/api/).
//
// Keys and values are arbitrary bytes. Each request that changes keys increments the store's revision by one.
//
// A [Store] consists of a B-tree of the current keys and a [History] of changes. Each change points to the version that
// it replaced, so the history serves both watches and reads at old revisions, which follow each key back through its
// own changes. Versions are immutable, so a copy of the store costs O(1).
package mvcc
