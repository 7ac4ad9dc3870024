// Package members keeps raft's configuration in sync with the member table.
//
// Membership is stored in two places: the kernel's table holds the names and URLs of the members, and raft's
// configuration determines which members vote. A membership change is a command on the table. On the leader, a
// [Reconciler] checks that the change is safe before it is proposed, and then updates the configuration step by step.
//
// A [Roster] is one member's view of both, and an [AddressBook] locates members that have moved.
package members
