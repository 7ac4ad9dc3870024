// Package health determines the health of a cluster as seen by one member.
//
// A [Checker] produces a [Report]. Only the leader tracks which members respond, so a follower queries it and adds its
// own conditions. An [Auditor] compares history hashes between members to detect diverged state.
// [Checker.RecordOutages] records the failures that this member has seen since it started.
//
// A report also describes the continuous [Backup] and any [Shortage] of resources. The rules for timeouts and slow disks
// are in package node/internal/timing.
package health
