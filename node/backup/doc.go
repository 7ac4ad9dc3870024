// Package backup saves the tables of a store in a directory or a bucket, with the files of Antfly's
// cluster backups:
//
//	{backup_id}-cluster-metadata.json        the manifest, see [Manifest]
//	{table}-{backup_id}-metadata.json        one table, see [TableMetadata]
//	shard-N-{table}-{backup_id}.tar.zst      a range of its nodes
//
// A table is a top-level directory. The keys directly below / are the table "_root".
//
// All tables of a backup are of one moment. The manifest is written last: without it there is no backup.
// Files are never overwritten, and those of a backup that fails are removed. The memory that a backup
// needs does not depend on the size of the store.
//
// docs/formats.md describes the files.
package backup
