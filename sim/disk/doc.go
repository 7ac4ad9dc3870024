// Package disk is the disk of a simulated machine: a file system in memory that the member's
// process uses through WASI.
//
// It supports what package os needs on GOOS=wasip1. Its contents outlive the process that wrote
// them. Directories are read in the order of their names. It always knows what a power cut can
// still lose. All faults are decided by random numbers that the caller provides, so the same
// numbers give the same disk.
//
// A disk has two halves. The volatile half is what the process sees. The durable half is what has
// been synced. The bytes of a file are synced by an fsync of the file. A change of a name (create,
// rename, remove) is synced by an fsync of its directory. The difference is recorded by sector (512
// bytes) and by operation on names. So the cost of a sync depends on what has changed since the
// last one, not on the size of the file.
//
// # What a power cut may leave
//
// Of the unsynced operations on names any subset may persist. Each persists completely or not at
// all: a rename never leaves both names or none, as on a journaling file system. An operation never
// persists without the earlier ones on the same name or the same file. The contents of a directory
// and its own name are independent of each other.
//
// Of an unsynced file any subset of the changed sectors may persist. In some power cuts it is the
// first ones, as on a disk that writes in order. The length of the file is the synced one, the
// newest one, or a sector boundary in between. Bytes within it that were not written are zeros. If
// the file was truncated since the last sync, this either persists completely, before everything
// written after it, or not at all.
//
// A file that loses its name also loses its bytes. What is left is durable.
//
// # Faults
//
// Hooks.Before can make any operation fail. A sync that fails may have made part of the data
// durable. The rest may count as clean from then on, so that a later successful sync does not save
// it. Several kernels behave like that. Bytes that are written again are saved again.
//
// A full disk answers NoSpace.
//
// There are no links. Permissions are recorded but not enforced. Modes and times are always
// durable. Only one process at a time can use a disk.
package disk
