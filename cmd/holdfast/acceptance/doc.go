// Package acceptance tests running Holdfast processes from the outside.
//
// The scripts in testdata run with both etcdctl (ETCDCTL_API=2) and the holdfast command. Each
// script first runs against a real etcd, which shows that the script is correct, and then against
// Holdfast. Tests with other projects' Go clients are in the module jepsen/external.
//
// TestDocExamplesRun runs the shell examples of the README and the guides.
//
// The package has only tests, with the build tag "gate". They need the programs
// etcd, etcdctl and curl (apt-get install etcd-server etcd-client curl).
package acceptance
