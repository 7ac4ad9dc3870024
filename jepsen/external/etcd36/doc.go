// Command etcd36 is an unmodified etcd 3.6, built from source for comparisons with holdfast-bench.
//
// It is a separate module, which keeps its dependencies out of Holdfast's go.mod. Build it with
// "make etcd36". It is not intended for production use.
package main
