// Package holdfast embeds a member of Holdfast, a coordination store, in a Go program. Holdfast replicates a small amount
// of important data, such as configuration, locks and leader elections, and serves it through etcd's v3 and v2 APIs.
// [Start] starts a member, to which etcd's clients can connect.
//
// The store is built on a simulation-tested consensus kernel. From the bottom up, its packages are:
//
//   - [holdfast/kernel] is the state machine. It reads no clock and starts no goroutine, so all members that apply the same
//     log reach the same state.
//   - [holdfast/wal] stores the log and the snapshots, and [holdfast/transport] connects the members.
//   - [holdfast/node] drives the kernel with hashicorp/raft.
//   - [holdfast/httpd] serves the APIs.
//
// [holdfast/sim] runs this same code under partitions, crashes, disk faults and clock skew, reproducibly from a seed, and
// [holdfast/jepsen] checks that the results are linearizable.
//
// To test a program against a cluster, use [holdfast/httpd/holdfasttest]. The server and its command line are in
// [holdfast/cmd/holdfast].
//
// Only this package and holdfasttest have a stable API; see "Supported packages" in docs/guides/go.md.
package holdfast
