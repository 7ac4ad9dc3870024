// Package members keeps raft's configuration in sync with the member table.
//
// Membership is stored in two places: the kernel's table holds the names and URLs of the members, and raft's
// configuration determines which members vote. A membership change is a command on the table. On the leader, a
// [Reconciler] checks that the change is safe before it is proposed, and then updates the configuration step by step.
//
// A [Roster] is one member's view of both, and an [AddressBook] locates members that have moved.
//
// # Quorum checks
//
// A change must not leave the cluster without a quorum. Each step names what fails when it is broken: a check of the
// simulator's host (check..., in package sim), an assertion, or a test if simulations rarely reach the situation.
//
//   - Changes are checked one at a time, against a committed configuration ([Reconciler.Check]). Checked by
//     checkChangeAccepted, checkSingleChange and Reconciler.verify.
//   - A member counts as responding only if it has accepted a request that was sent after the check began ([Roster.Poll]).
//     Checked by checkChangeAccepted.
//   - The responding voters must be a majority of the voters after an addition, after a removal, or during a move
//     (unsafeChange). Learners do not count. Checked by checkChangeAccepted and TestChangesRequireQuorumOfResultingVoters.
//   - The leader polls again before it removes or demotes a voter (Reconciler.canSpare). Checked by checkVoterChanges.
//   - A promotion is accepted only if the learner responds and has caught up. Checked by checkChangeAccepted.
//   - A learner gains its vote only after it has acknowledged a recent commit index in the leader's term
//     (Reconciler.followerCaughtUp). Checked by checkVoterChanges and TestMembershipChangesRequireCurrentProgress.
//   - A new member starts as a learner, and a voter that moves becomes one (nextStep). Checked by checkConfigurations in
//     package jepsen/cluster, and by TestRaftConfigurationConvergesToMemberTable.
package members
