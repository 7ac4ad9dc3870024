// Command etcd35 is an unmodified etcd 3.5, the last release with the v2 API, built for comparisons.
//
// It is a separate module, which keeps its dependencies out of Holdfast's go.mod. Build it with
// "make etcd35". It is not intended for production use.
package main
