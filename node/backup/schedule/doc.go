// Package schedule backs up the entire store to a directory or bucket. It saves snapshots, uploads the applied log
// between them, and deletes old files. Package replay defines the files and reads them.
//
// Every member runs the schedule, but only the leader saves snapshots. The time of the last success is replicated, so a
// restart or leader change skips no snapshot, and repeats none that is in the leader's location. If two members briefly both act
// as leader, the result is one extra snapshot.
//
// The log is read from the member's disk, and is never retained for the backup. A location that is slow or unreachable
// therefore costs neither time nor memory, but leaves a gap once the entries are compacted. An extra snapshot ends the gap.
//
// The leader checks once a minute that the newest snapshot and the log after it still exist, and otherwise replaces them; see loss.go.
//
// Neither an upload nor a snapshot waits for a listing of the old log files in a bucket; see survey.go.
//
// Every member also checks, by reading only, that it could continue the backup. A failure is a warning; see access.go.
//
// A recovery or an offline restore begins a new lineage, whose first snapshot is due immediately. The files of other
// lineages are listed but never deleted: they may belong to another cluster, or hold writes that a recovery has lost.
//
// A cluster that is cloned from disks keeps its lineage. If it finds a file that is ahead of its own log or contradicts it,
// it permanently stops using that location. A member whose keys do not match the files writes nothing until they do. See
// location.go for both rules.
package schedule
