// Command etcd35 is etcd 3.5, the last one with the v2 API, built from its own module for comparisons.
//
// It is a module of its own, so that nothing of it enters Holdfast's go.mod: no "./..." of Holdfast's reaches it, and
// "make etcd35" builds it. It is etcd and nothing else; it is not for use as a store.
package main
