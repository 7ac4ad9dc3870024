// Package node runs one Holdfast node. It is the only entry point for the APIs in httpd, and for the daemon. Other
// programs embed a member with package holdfast.
//
// A [Node] is a process in a cluster: a server that is waiting for a cluster, a client agent, or a member. [New]
// creates it, [Node.Start] starts it and [Node.Close] stops it. Once the node belongs to a cluster, [Node.Member]
// returns the [Member] that reads and changes the store.
//
// An operation that takes a [Caller] is authorized against the state to which it applies. The others check no
// permissions, so an API must call [Node.Authorize] first. After an operation that changes the store, [OutcomeOf]
// reports whether it was applied, was rejected without any effect, or may still be applied.
//
// [CheckDataDir], [OpenRecovery], [OpenSalvage] and [RestoredMember] work on the data directory of a node that is not
// running.
//
// Raft and cluster membership are implemented in internal. A subpackage is public if its types appear in this package's
// API, or if Holdfast's executables use it directly.
package node
