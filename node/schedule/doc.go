// Package schedule saves snapshots of the whole store at an interval, in a directory or a bucket, and deletes old ones.
//
// Every member runs the schedule, but only the leader saves. The time of the last success is in the replicated state, so a
// restart or a new leader neither skips nor repeats a snapshot. If two members briefly both consider themselves the leader,
// the result is one extra snapshot.
package schedule
