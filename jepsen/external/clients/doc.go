// Package clients tests Holdfast with the Go clients of etcd (v2), Consul and Antfly, and validates its
// responses against its OpenAPI document.
//
// Tests that use etcd's client first run against a real etcd to validate the test itself, so etcd must be installed
// (apt-get install etcd-server). The package consists only of tests.
package clients
