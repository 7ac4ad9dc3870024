// Package forward carries a follower's commands and read-index requests to the leader.
//
// Every member runs a [Client], which keeps one pipelined connection to the current leader, and a [Server], which
// accepts those connections. A command is sent at most once. If the connection breaks afterward, its outcome is unknown.
//
// The leader uses the same connection to announce committed entries. [CommitNotices] passes these announcements to the
// follower's raft instance, so that the follower need not wait for the next AppendEntries request.
//
// wire.go defines the format of the messages.
package forward
