// Package acceptance tests running Holdfast processes from the outside.
//
// The scripts in testdata run with both etcdctl (ETCDCTL_API=2) and the holdfast command.
// Tests with other projects' Go clients are in the module jepsen/external.
//
// TestDocExamplesRun runs the shell examples of the README and the guides.
//
// The package has only tests, with the build tag "gate". They need etcdctl and curl (apt-get install etcd-client
// curl). The tag "nightly" also runs the scripts against etcd 3.4 (etcd-server), which shows that they are correct, and
// adds the migration guide.
package acceptance
