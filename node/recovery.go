package node

import (
	"context"

	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/schedule"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/datadir"
)

// Results of the checks that precede a [Recovery].
var (
	// ErrBehindBackup means that a recovery would discard writes that the backup has.
	ErrBehindBackup = cluster.ErrBehindBackup
	// ErrBackupNotChecked means that a member could not be compared with a backup. It does not prevent a recovery.
	ErrBackupNotChecked = cluster.ErrBackupNotChecked
	// ErrOtherLineage means that a data directory holds a member of another lineage than the expected one.
	ErrOtherLineage = cluster.ErrOtherLineage
	// ErrNoLineage means that a data directory holds a member whose cluster has not started yet, as after a restore.
	ErrNoLineage = cluster.ErrNoLineage
)

// BackupLocation is where a cluster keeps its continuous backup. Pass it to the CheckBackup method of a [Recovery] before you run that.
type BackupLocation = cluster.BackupLocation

// backupLocation returns the location of a schedule, which is zero if there is none.
func backupLocation(c schedule.Config) BackupLocation {
	if c.Location == "" {
		return BackupLocation{}
	}
	return BackupLocation{Name: c.Location, Open: func(ctx context.Context) (backup.Storage, error) {
		storage, err := c.Open(ctx, "" /* writer */)
		if err != nil || c.Keys == nil {
			return storage, err
		}
		return replay.WithKeys(storage, c.Keys), nil
	}}
}

// RecoverySource returns the directory whose member [OpenRecovery] would read: dir, or its subdirectory with data that was set aside.
func RecoverySource(dir string) string { return datadir.CompleteCopy(dir) }

// CheckLineage returns nil if dir holds no member, or a member whose lineage begins with the given hexadecimal digits. Every
// recovery and restore begins a new lineage, so a caller can avoid repeating one. The error may wrap ErrOtherLineage or ErrNoLineage.
func CheckLineage(dir, prefix string) error { return cluster.CheckLineage(dir, prefix) }

// JustRecovered reports whether dir holds a member that was recovered, and has not started since.
func JustRecovered(dir string) (bool, error) { return cluster.JustRecovered(dir) }
