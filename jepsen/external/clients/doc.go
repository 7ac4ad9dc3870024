// Package clients tests Holdfast with the Go clients of etcd (v2), Consul and Antfly.
//
// Tests with etcd's client first run against a real etcd, which shows that the test is correct.
// They need the etcd program (apt-get install etcd-server). The package consists only of tests.
package clients
