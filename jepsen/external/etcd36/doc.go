// Command etcd36 is etcd 3.6, built from source for comparisons with holdfast-bench.
//
// It is a module of its own, so that nothing of it enters Holdfast's go.mod: no
// "./..." of Holdfast's reaches it, and "make etcd36" builds it. It is etcd and
// nothing else; it is not for use as a store.
package main
