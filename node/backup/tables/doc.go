// Package tables backs up tables to a directory or bucket, using the file layout of Antfly's cluster backups:
//
//	{backup_id}-cluster-metadata.json        the manifest, see [Manifest]
//	{table}-{backup_id}-metadata.json        one table, see [TableMetadata]
//	shard-N-{table}-{backup_id}.tar.zst      a range of its keys and leases
//
// A table is a top-level name in both key spaces; see [kernel.RootTable].
//
// All tables in a backup come from the same point in time. The manifest is written last, and a backup exists only once
// it has a manifest. Files are never overwritten, and a failed backup's files are removed. Keys and values are streamed,
// not copied in memory.
//
// docs/internals/formats.md describes the files.
package tables
