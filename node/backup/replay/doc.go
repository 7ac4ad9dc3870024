// Package replay defines the files of a continuous backup, and rebuilds past states of a cluster from them.
//
// A location holds snapshots, and log files with the entries that the cluster applied:
//
//	holdfast-TIME-rREVISION-iINDEX-LINEAGE.snap
//	log-LINEAGE/FIRST-LAST-rREVISION-TIME.log
//
// The kernel is deterministic, and its time is in the log. A snapshot, called the base, and the later entries therefore give
// exactly the state that the cluster had, which the history hash in each log file verifies. Files are immutable, and agree
// wherever they overlap. There is no manifest: [List] derives what can be recovered from the names, and a [Reader] checks each
// file against its name. [Reader.Verify] checks all files. [WithKeys] adds encryption to a storage.
//
// Package schedule writes and deletes the files. docs/internals/formats.md describes their format.
package replay
