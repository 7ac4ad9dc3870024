// Package mistakes makes the mistakes of operators with members' identities on real processes:
// lists that differ, lost, swapped, cloned and old data directories, and addresses that move to
// other members. It also destroys the majority of a cluster and recovers the member that is left.
//
// # Promise
//
//   - Each scenario writes keys first. At the end it reads every acknowledged one from the cluster
//     that acknowledged it.
//   - A member that refuses something must print a message that says what to do.
//   - A run fails if a key is missing, if there is no message about a refusal, or if a member does
//     not behave as the scenario expects.
//
// Members that fail by themselves are tested by jepsen/campaign, which kills them, and
// jepsen/diskfault, which breaks their disks. The simulator makes more of such mistakes than real
// processes can.
package mistakes
