// Package acceptance tests a running store with existing etcd clients: etcdctl with
// ETCDCTL_API=2, and go.etcd.io/etcd/client/v2. The holdfast command line runs through
// the same scripts. Each test runs against the real etcd first, which shows that the
// test is right, and then against Holdfast.
//
// Consul's Go client makes all calls that Holdfast supports.
//
// TestDocs runs the shell examples of the README and the guides.
//
// The package has only tests, with the build tag "gate". They need the programs
// etcd, etcdctl and curl (apt-get install etcd-server etcd-client curl).
package acceptance
