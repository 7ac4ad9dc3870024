// Package replica is one member of a cluster. hashicorp/raft drives the state
// machine of package kernel. Package wal stores the log, and package transport
// connects the members.
//
// It promises:
//
//   - An acknowledged write is committed, which means that it is in the logs of
//     a quorum, and applied on this member. It survives the failure of any
//     minority. After ErrUnknown a write may or may not have been applied. Every
//     other error says that nothing was done.
//   - A linearizable read includes every write that was acknowledged anywhere
//     before the call. A local read returns what this member has applied. It
//     never goes back in time, not even across a restart.
//   - A watcher gets the events of its watch in order, each once, without a gap.
//     Otherwise the watch is refused (code 401) or ends without an error.
//
// The package knows nothing of HTTP or flags, and does not decide who is a
// member: see package cluster. The simulator runs this same code under
// GOOS=wasip1.
//
// # The way of a write
//
// Propose gives a command to the batcher. On the leader the batcher combines
// waiting commands into one raft entry (batcher.go). On a follower the forwarder
// sends the command to the leader. When the entry is committed, raft hands it
// to the state machine (fsm.go) on every member. That answers the proposals and
// publishes the events to the hub, which brings them to the watchers.
//
// # The way of a read
//
// Local returns a view of what is applied. Linearizable gets a read index from
// the leader first (readindexer.go), and waits until that is applied.
//
// # Wrong data
//
// Four words stand for four different problems:
//
//   - conflict: a leader asks this member to delete committed entries, so it has
//     lost entries or belongs to another cluster. This member does not serve
//     clients until its log accepts a leader's entries again (raft.go).
//   - diverged: members have different history hashes at one log index. A member
//     whose hash differs from that of a majority stops (audit.go).
//   - broken: a committed entry cannot be applied. This member stops, and applies
//     nothing after that entry (fsm.go).
//   - foreign: a peer belongs to another cluster. It is refused (lineage.go).
package replica
