// Package restore tests table backups and snapshots of a cluster of real processes in fixed scenarios: every restore mode,
// members that are killed at specific steps, an unreliable S3 service, full disks, corrupted archives, and the loss of
// all members.
//
//   - A concurrent reader sees each table in its state before or after a restore, never a mix of both.
//   - A backup whose member was killed is not listed, can be repeated immediately, and leaves no files.
//   - A full disk loses nothing and is reported in the error.
//   - A corrupted archive changes nothing and uses little memory.
//
// The package has only tests, with the build tag "gate". The test flag -full selects a million keys and longer stalls.
package restore
