// Package datadir manages a node's data directory: its layout, its lock, the member's [Identity], and the data that a
// server keeps after it has left a cluster. It does not read or write the log and snapshots.
//
// Every change can be repeated after a crash. Errors include advice for the operator. See docs/internals/formats.md for the
// layout.
package datadir
