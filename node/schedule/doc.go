// Package schedule periodically saves snapshots of the entire store to a directory or bucket, and deletes old
// snapshots.
//
// Every member runs the schedule, but only the leader saves snapshots. The time of the last success is replicated, so a
// restart or leader change neither skips nor repeats a snapshot. If two members briefly both act as leader, the result
// is one extra snapshot.
//
// A recovery or an offline restore begins a new lineage, whose first snapshot is due immediately. The snapshots of other
// lineages are listed but never deleted: they may belong to another cluster, or hold writes that a recovery has lost.
package schedule
