// Package schedule periodically saves snapshots of the entire store to a directory or bucket, and deletes old
// snapshots.
//
// Every member runs the schedule, but only the leader saves snapshots. The time of the last success is replicated, so a
// restart or leader change neither skips nor repeats a snapshot. If two members briefly both act as leader, the result
// is one extra snapshot.
package schedule
