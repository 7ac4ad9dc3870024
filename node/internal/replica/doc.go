// Package replica runs one raft member. hashicorp/raft drives the state machine of package kernel, package wal stores
// the log, and package transport connects the members. Package cluster starts the replica and determines its identity.
// APIs use it through package node. The simulator runs the same code under GOOS=wasip1.
//
// # Guarantees
//
//   - An acknowledged write is in the logs of a quorum and applied on this member. It survives the failure of any
//     minority. After ErrUnknown a write may or may not have been applied. After any other error it was not applied.
//   - A linearizable read includes every write that was acknowledged anywhere before the call.
//   - A local read returns this member's applied state. It never goes back in time, even across a restart.
//
// # Writes
//
// On the leader, Propose passes a command to the batcher, which combines waiting commands into one raft entry. On a
// follower, package forward first sends the command to the leader. raft hands each committed entry to the fsm on every
// member, which publishes the events to package watch. The leader then issues a receipt with the entry's log index.
// The proposer, whether leader or follower, waits until it has applied that index, and takes the result from its own
// resultTable by request ID.
//
// A membership change waits in the leader's membershipQueue until package members has checked it.
//
// # Reads
//
// Local returns a view of the applied state, if the servingGate allows it. Linearizable first obtains a read index from
// the leader's readIndexer, and waits until that index is applied.
//
// # Inconsistent data
//
//   - Conflict: a leader requests the deletion of committed entries, so it has lost entries or belongs to another
//     cluster. This member stops serving until its log accepts a leader's entries again (servinggate.go).
//   - Diverged: members have different history hashes at one log index. A member whose hash differs from the
//     majority's stops (package health).
//   - Broken: a committed entry cannot be applied. This member stops, and applies nothing after it (fsm.go).
//   - Foreign: a peer belongs to another cluster, and is rejected (package guard).
package replica
