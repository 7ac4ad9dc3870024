// Package limits derives a member's limits from the memory, disk space and file descriptors that it has.
//
// Regardless of client load, enough file descriptors are reserved for the log, snapshots, the ops port and peer
// connections. The peer port has its own connection limit, because unauthenticated clients can connect to it.
//
// [ReadMachine] reads these resources, and [For] divides them.
package limits
