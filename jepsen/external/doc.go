// Package external is the root of a separate module that tests Holdfast with other projects'
// software, so that their dependencies stay out of Holdfast's go.mod.
//
// Package clients runs the Go clients of etcd, Consul and Antfly, and an OpenAPI validator. Package console runs a
// browser. Package embedding tests the examples of the Go guide.
//
// The directories etcd35 and etcd37 build etcd for comparisons, and etcd37 also tests the v3 API. Each is a
// module too, because one module cannot require two versions of etcd.
package external
