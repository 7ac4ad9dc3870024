// Package lease tracks the leases of etcd's v3 API: their TTLs and the order in which they expire. Package mvcc tracks
// the keys that are attached to them.
//
// The package reads no clock. All times are cluster time in nanoseconds, which is part of the replicated state. A lease
// therefore keeps its remaining time across a leader change, and a deposed leader cannot expire it.
package lease
