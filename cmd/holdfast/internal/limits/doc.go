// Package limits derives a member's limits on connections and memory from the resource limits of its process.
//
// Regardless of client load, enough file descriptors are reserved for the log, snapshots, the ops port and peer
// connections. The peer port has its own connection limit, because unauthenticated clients can connect to it.
//
// [ReadProcess] reads the process's limits, and [For] computes the limits for clients and peers. Packages httpd and
// replica limit the resources of individual connections.
package limits
