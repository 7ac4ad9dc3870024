// Package etcd37 is the root of a separate module that builds etcd 3.7 and its etcdctl ("make etcd37"), and tests
// Holdfast's v3 API with them and with Kubernetes ("make etcdv3"). It takes too long to compile for "make check".
//
// The package starts the servers for the tests in its subdirectories. The tests use the executables in the repository's
// bin directory, and require Linux. The flag -server=etcd37 runs them against etcd as a control.
package etcd37
