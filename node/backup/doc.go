// Package backup provides what all kinds of backup share: a [Storage], which is a local [Directory] or a bucket, and the
// order of a listing ([SortByPosition]). The backups themselves are in its subpackages:
//
//   - A snapshot is one file with the whole store, as "holdfast snapshot save" writes it. Package archive defines it.
//   - The continuous backup consists of snapshots and the log entries between them, and allows recovery to any point in
//     time. Package schedule writes it on the leader; uploader.go copies the log. Package replay defines its files,
//     verifies them, and rebuilds past states.
//   - A table backup contains selected top-level prefixes, in the layout of Antfly's cluster backups. Package tables creates
//     and restores it.
//
// S3 is implemented in cmd/holdfast/internal/bucket. docs/guides/backup.md is the user guide.
package backup
