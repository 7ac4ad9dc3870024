// Package forward carries a follower's commands and read-index requests to the leader, over the link between the two.
//
// Every member runs a [Client] and a [Server]. A command is sent at most once. If the link breaks afterward, its outcome
// is unknown.
//
// The leader also announces committed entries. [CommitNotices] passes these announcements to the follower's raft
// instance, so that the follower need not wait for the next AppendEntries request.
//
// wire.go defines the format of the messages.
package forward
