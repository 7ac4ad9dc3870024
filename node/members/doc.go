// Package members keeps raft's configuration in line with the member table.
//
// Membership is stored in two places: the kernel's table has the names and URLs of the members, and raft's
// configuration decides who votes. A membership change is a command on the table. On the leader, a [Reconciler] checks
// that the change is safe before it is proposed, and then updates the configuration one step at a time.
//
// A [Roster] is one member's view of both, and an [AddressBook] locates members that have moved.
package members
