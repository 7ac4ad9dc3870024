// Package backup backs up tables to a directory or bucket, using the file layout of Antfly's cluster backups:
//
//	{backup_id}-cluster-metadata.json        the manifest, see [Manifest]
//	{table}-{backup_id}-metadata.json        one table, see [TableMetadata]
//	shard-N-{table}-{backup_id}.tar.zst      a range of its nodes
//
// A table is a top-level directory. The keys directly under / form the table "_root".
//
// All tables in a backup come from the same point in time. The manifest is written last, and a backup exists only once
// it has a manifest. Files are never overwritten, and a failed backup's files are removed. Memory use does not depend
// on the size of the store.
//
// docs/formats.md describes the files.
package backup
