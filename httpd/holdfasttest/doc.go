// Package holdfasttest runs real Holdfast clusters inside a Go test, for code that uses etcd's clients.
//
// [Start] and [StartCluster] return endpoints on free loopback ports, and stop the members when the test ends. A test can
// stop, restart and partition members. If it fails, their logs are printed. Clusters are independent, so tests may run in
// parallel. docs/guides/go.md has a guide.
//
// The members use the real clock, and their election timeout is 1 s. All functions and methods fail the test on an
// error, so they must be called from the test's goroutine.
package holdfasttest
