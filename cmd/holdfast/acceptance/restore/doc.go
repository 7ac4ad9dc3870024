// Package restore tests table backups and snapshots on a cluster of real processes. The scenarios cover every restore
// mode, members that are killed at specific steps, an unreliable S3 service, full disks, corrupted archives, and the
// loss of all members. They check the following guarantees:
//
//   - A concurrent reader sees each table in its state before or after a restore, never a mix of both.
//   - A backup whose member was killed is not listed, can be retried immediately, and leaves no files behind.
//   - Importing one prefix from a snapshot does not disturb the writers and watchers of other keys.
//   - A full disk causes no data loss and is reported in the error.
//   - A corrupted archive is rejected without changing the store or using much memory.
//
// The package contains only tests, which require the build tag "gate". The flag -full selects a million keys
// and longer stalls.
package restore
