// Package health determines the health of a cluster as seen by one member.
//
// A [Checker] produces a [Report]. Only the leader tracks which members respond, so a follower queries it and adds its
// own conditions. An [Auditor] compares history hashes between members to detect diverged state.
// [Checker.RecordOutages] keeps a record of past failures.
package health
