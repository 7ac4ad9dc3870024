// Package clients tests Holdfast with the Go clients of etcd (v2), Consul and Antfly, and validates its
// responses against its OpenAPI document.
//
// The package has only tests, with the build tag "gate". With the tag "nightly", the tests that use etcd's client also
// run against etcd 3.4 (apt-get install etcd-server), to validate the tests themselves.
package clients
