// Package disk implements an in-memory file system for a simulated machine, accessed through WASI.
//
// It supports the operations that package os needs on GOOS=wasip1. Its contents outlive the process that wrote them.
// Directory listings are sorted by name. All faults are driven by random numbers from the caller, so they are
// reproducible.
//
// A disk has a volatile state, which the process sees, and a durable state, which has been synced. An fsync of a file
// syncs its data, and so does each write with O_SYNC. An fsync of a directory syncs its creates, renames and removes. Unsynced changes are tracked per
// 512-byte sector and per directory operation, so the cost of a sync is proportional to the changes, not to the file
// size.
//
// This package is experimental, and its API can change in any release.
//
// # Power cuts
//
// Any subset of the unsynced directory operations may persist. Each is atomic, as on a journaling file system: a rename
// never leaves both names or neither. An operation persists only if all earlier operations on the same name or file do.
// A directory's contents persist independently of its own entry.
//
// Any subset of a file's unsynced sectors may persist. Some power cuts keep a prefix, as on a disk that writes in
// order. The resulting length is the synced length, the latest length, or a sector boundary in between; unwritten bytes
// read as zeros. An unsynced truncation either persists completely, before all later writes, or not at all.
//
// A file whose directory entry is lost also loses its data. Everything that survives is durable.
//
// # Ext4
//
// POSIX permits all of those losses, but many programs rely on the stronger behavior of ext4 with its default options. If
// [Disk.Ext4] is set:
//
//   - Directory operations persist in order, and any fsync syncs all earlier ones.
//   - A rename that replaces a file syncs the data of the renamed file.
//   - If a file has grown, the new part has the data that was written, and no holes.
//
// # Faults
//
// Hooks.Before can fail any operation. A failed sync may persist part of the data and mark the rest clean, as several
// kernels do, so that a later successful sync skips it unless it is rewritten.
//
// Writes to a full disk fail with [NoSpace].
//
// The target of a symbolic link cannot contain "..", and hard links are not supported. Permissions are recorded but not
// enforced. Modes and timestamps are always durable. Only one process can use a disk at a time.
package disk
