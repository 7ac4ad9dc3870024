// Package limits derives a member's connection and memory limits for clients from
// the process's open file and memory limits.
//
// Regardless of client load, enough file descriptors are reserved for the log,
// snapshots, the ops port and peer connections. The peer port has its own
// connection limit, because unauthenticated clients can connect to it.
//
// [ReadProcess] reads the process's limits, and [For] computes the limits for
// clients and peers. Packages httpd and replica limit the resources of individual
// connections.
package limits
