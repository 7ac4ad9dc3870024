// Package wal is the disk storage for hashicorp/raft: the log ([Log], a raft.LogStore), the term and vote ([Stable], a
// raft.StableStore) and the snapshots ([Snapshots], a raft.SnapshotStore).
//
// # Guarantees
//
//   - Once StoreLogs, Set or a sink's Close returns nil, the data survives a power failure. Set and StoreLogs cost one
//     sync each, and StoreLogs two more when it fills a segment. [Log.Append] writes in the background instead, and
//     [Log.Synced] reports when the same holds for its entries.
//   - A torn write never prevents a member from starting. Corruption of synced data always does, and the error reports
//     the file and offset. There is one exception: if the watermark file is also lost, corruption of the last batch or
//     the loss of the newest segment looks like a torn write, and those entries are discarded. The term and vote are
//     stored twice, and corruption of one copy is repaired.
//   - Opening corrupt files never panics, and uses at most one segment of memory. Every length that is read from disk is
//     checked against limits.go.
//   - After a write fails, its outcome is unknown, and all later calls fail. A slow write is not a failure.
//   - If the log and the snapshots are inconsistent, [Reconcile] repairs them or returns an error before Raft starts.
//   - [Salvage] reads everything before the damage from a member that cannot start.
//
// # Design
//
// tidwall/wal appends records to segment files, which are named after their first index. This package adds:
//
//   - a frame inside each record, with checksums that depend on the log and the file position (frame.go)
//   - verification and repair before the files are opened (scan.go, repair.go)
//   - crash-safe truncation (truncate.go)
//   - reads that run concurrently with writes (read.go)
//   - background writes, which share their syncs (queue.go)
//   - directory syncs (package durable)
//
// It also discards the copy of the last segment that tidwall/wal keeps in memory (unbuffered.go).
//
// # Limitations
//
// This is not a general-purpose log: entries are Raft's, and their indices must be contiguous. Only one process may
// open a directory, and the caller is responsible for locking it. [Inspect] and [Verify] are safe to use on a running
// member.
//
// # Compatibility
//
// Every file format has a magic number that includes its version. docs/internals/formats.md describes them. The API of this
// package can change in any release.
package wal
