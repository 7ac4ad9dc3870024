// Package replica runs one raft member. hashicorp/raft drives the state machine of package kernel, package wal stores
// the log, and package transport connects the members. Package cluster starts the replica and determines its identity.
// APIs use it through package node. The simulator runs the same code under GOOS=wasip1.
//
// # Files
//
// replica.go wires the parts together. Most other file names begin with the part that they belong to:
//
//   - write: the path of a proposal. Start at write_propose.go, which leads to write_batcher.go.
//   - apply: the application of committed entries to the kernel, in apply_fsm.go, and the state's snapshots and memory.
//   - read: local and linearizable reads, and whether this member may serve clients.
//   - raft: the configuration and the life cycle of the hashicorp/raft instance.
//   - storage: the log, the vote and the snapshots as raft uses them, disk space, and access to a stopped member.
//   - leader: who the leader is, and when and how it gives up its role.
//   - peer: the links to the other members, and the calls between them that are not part of Raft.
//   - metrics: counters for monitoring.
//
// # Guarantees
//
//   - An acknowledged write is on the disks of a quorum, which need not include this member. It survives the failure of any
//     minority, and this member has applied it, unless the write is a lease renewal. After ErrUnknown a write may or may
//     not have been applied. After any other error it was not applied.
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
// The receipt of an accepted lease renewal contains the result, so its proposer does not wait. The leader has executed the
// renewal like any other command, including the check that the users and roles which authorized it are still current. If
// they are not, the receipt has no result, and the proposer waits until it has applied the change.
//
// A membership change waits in the leader's membershipQueue until package members has checked it.
//
// # Background syncs
//
// raft expects its log store to sync before it returns. logStore usually syncs in the background instead, so a leader
// replicates while it syncs, and the entries that arrive during one sync share the next. This is safe because no entry
// counts toward a commit for a member that has not synced it. Each step names what fails when it is broken: an assertion
// (verify...), a check of the simulator's host (check..., in package sim), or a test.
//
//   - The log treats an entry as synced only if it would survive a power failure, even if an earlier process wrote it.
//     Checked by checkSynced and checkOpenedLog.
//   - A follower sends a success only after it has synced all entries up to the request's last, even if it has received or
//     applied them before (handleAppend in raftrpc). Checked by verifyResponse in raftrpc, and by checkAcknowledged.
//   - A truncation first waits for the pending syncs, so that they cannot bring back deleted entries (DeleteRange in wal).
//     Checked by checkSynced.
//   - raft counts the leader early, but every quorum of two or more voters includes a follower. raft receives a follower's
//     success only after the leader has synced too (pipeline.exchange in raftrpc). Checked by verifyAcknowledged in raftrpc,
//     fsm.verifyCommitted and checkMajority.
//   - A sole voter syncs before it returns. So does any member that stores a configuration, which could leave only one
//     voter (logStore.mustSync). Checked by fsm.verifyCommitted and checkStoring.
//
// After a power failure, a member has therefore lost only entries that it never acknowledged to a leader. A leader can
// restart with a shorter log than its followers, but never leads that term again, so it cannot reuse the indices. The term
// and the vote are always synced first (checked by checkTermSynced and checkVoteSynced). Unsynced entries can only make a
// member deny a vote that it could have granted.
//
// # Applying before the sync
//
// A follower applies a committed routine entry (see [kernel.IsRoutineEntry]) without waiting for its own sync, so its disk
// does not delay its clients. A crash can then take its state back to before results and events that it has served. This is
// safe because the entries return unchanged, and no client reads the older state in the meantime:
//
//   - A majority has synced an entry before any member applies it, so every later leader has the entry. Checked by
//     checkMajority.
//   - A restarted member serves no reads or watches until its first linearizable read, which covers every entry that
//     it had applied (Replica.syncOnce). Checked by checkLocalReads and checkAfterStart in jepsen/etcdv2 and etcdv3.
//   - Without a leader, a member still relies on its users, roles, members, settings and secrets. An entry that changes
//     them waits for the sync, and later entries wait behind it (lastToSync). Checked by checkChangeSynced. Logins do not
//     wait, so a restarted member can accept and renew one that has expired, like any follower that lags.
//   - member/id is derived only from the lineage, the members and their labels, so it is never ahead of the log.
//     checkChangeSynced checks that their entries wait.
//   - A snapshot waits until its last entry is synced (fsmSnapshot.Persist). Checked by checkSnapshotSynced.
//   - The files of a restarted member are thus those of a follower that has fallen behind, and it has acknowledged no later
//     entry to a leader. It is therefore not mistaken for a member that has lost its log. Checked by checkAcknowledged.
//
// The leader's replication window limits the entries that a follower holds only in memory. When the window is full, the
// follower falls behind until its disk responds.
//
// # Reads
//
// Local returns a view of the applied state, if the servingGate allows it. Linearizable first obtains a read index from
// the leader's readIndexer, and waits until that index is applied:
//
//   - The read index is an entry of the leader's own term. Checked by checkReadServed and checkReadIndex.
//   - It covers every entry that was committed before the read arrived. Checked by readRound.verify and checkReadServed.
//   - A majority of the voters in the latest configuration confirm the term after the read has arrived, and before the leader
//     steps down. Checked by leaderCheck.verify and checkReadIndex.
//   - A voter never confirms a term after it has voted in a later one. Checked by checkReportedTerm and, for the term in a
//     follower's request, by checkReadServed.
//   - A follower requests the read index after the read has arrived. Checked by checkReadServed.
//   - The returned state includes the read index. Checked by checkReadServed.
//
// The readIndexer's majority is sufficient even while the configuration changes. Let T be the leader's term, and N the
// first leader of a later term. N has every entry that was committed in T, so its configuration is the last one committed
// in T, or a later one of T. A change starts only after the previous one is committed, and the readIndexer takes the latest
// configuration after the read has arrived. The two configurations thus differ by at most one voter, and their majorities
// overlap. If N was elected before the read arrived, every majority includes a voter that no longer confirms T.
// The order of the changes is checked by checkSingleChange, and the choice of the configuration by checkReadIndex.
//
// # Cluster time
//
// Keys and leases expire by cluster time, which the leader measures with its monotonic clock (write_session.go). Cluster time
// never runs faster than that clock, and stops only while clients cannot renew their leases:
//
//   - A leader opens its clock session after its election. Only the entries of the open session advance cluster time, and only
//     a restore of the whole store sets it. Checked by checkElapsed and checkAdvance.
//   - An entry records no more than the time since the opening. Checked by checkElapsed.
//   - An entry omits only the time since the opening in which the leader's disk was overdue. Checked by checkElapsed, unless
//     the leader has sampled its idle disk in this term.
//   - An entry omits all of the overdue time. Checked by overdueSyncs, but only in harmless runs. In other runs, a slow disk
//     may have raised the timeout, or another leader may advance cluster time.
//   - The clock is read after the last command has joined the entry. Checked by checkExpiration in jepsen/etcdv2, and by
//     checkStamps in jepsen/suite.
//
// # Inconsistent data
//
//   - Conflict: a leader requests the deletion of committed entries, so it has lost entries or belongs to another
//     cluster. This member stops serving until its log accepts a leader's entries again (read_servinggate.go).
//   - Diverged: members have different history hashes at one log index. A member whose hash differs from the
//     majority's stops (package health).
//   - Broken: a committed entry cannot be applied. This member stops, and applies nothing after it (apply_fsm.go).
//   - Foreign: a peer belongs to another cluster, and is rejected (package guard).
package replica
