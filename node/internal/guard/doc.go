// Package guard closes gaps in hashicorp/raft, which assumes that every peer belongs to the cluster and that no disk is
// ever lost, copied or rolled back.
//
//   - [Peers] rejects members of other clusters, copies of a member's data directory, and members that have lost their
//     log.
//   - [Campaigns] keeps a member that has lost committed entries from being elected.
//   - [RemovalDetector] finds out that this member was removed, which raft does not always report to it.
package guard
