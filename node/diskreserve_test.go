package node_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/schedule"
	"holdfast/node/backup/tables"

	"github.com/shirou/gopsutil/v4/disk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// restartWithoutDiskSpace restarts a node with a snapshot threshold whose reserve exceeds any disk.
func restartWithoutDiskSpace(n *clustertest.Node) {
	n.Stop()
	n.Config.Replica.SnapshotBytes = 1 << 55
	n.Start()
	n.WaitReady()
}

func fileNames(t *testing.T, dir string) (names []string) {
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// hugeBytes returns a size for a sparse file that exceeds the free disk space.
func hugeBytes(t *testing.T) int64 {
	usage, err := disk.Usage(t.TempDir())
	require.NoError(t, err)
	return int64(usage.Total)
}

func TestSmallBackupsMayUseDiskReserve(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := clustertest.Start(t, clustertest.Config{}).Nodes[0]
		backups := t.TempDir()
		n.Config.Backups = backup.Locations{Dirs: []string{backups}}
		assert.Empty(t, n.Warnings())
		restartWithoutDiskSpace(n)
		m := n.Member()
		_, err := m.V3(node.Embedder()).Do(t.Context(), &mvcc.Put{Key: "/t/k"}, false /* serializable */)
		require.NoError(t, err, "the log may use the reserve")
		time.Sleep(time.Minute)
		require.Len(t, n.Warnings(), 1)
		assert.Contains(t, n.Warnings()[0], "the disk is nearly full")
		assert.True(t, n.Health().Members[0].DiskNearlyFull)

		_, err = m.BackupTables(t.Context(), node.Embedder(), tables.Request{BackupID: "a", Location: "file://" + backups})
		require.NoError(t, err)
		require.NoError(t, os.Truncate(filepath.Join(backups, "shard-1-t-a.tar.zst"), hugeBytes(t)))
		next := filepath.Join(backups, "next")
		_, err = m.BackupTables(t.Context(), node.Embedder(), tables.Request{BackupID: "b", Location: "file://" + next})
		assert.ErrorIs(t, err, node.ErrNoSpace, "the backups have used their share")
		assert.Empty(t, fileNames(t, next))

		snapshot, err := m.Snapshot(node.Embedder(), 0)
		require.NoError(t, err)
		defer snapshot.Close()
		var archive bytes.Buffer
		require.NoError(t, snapshot.WriteArchive(&archive))
		restore, err := m.BeginRestore(node.Embedder())
		require.NoError(t, err)
		defer restore.Close()
		assert.NoError(t, restore.Run(t.Context(), &archive))
		assert.Empty(t, fileNames(t, filepath.Join(n.Config.DataDir, "holdfast-tmp")))

		assert.ErrorIs(t, m.Disk().Check(backups, 1), node.ErrNoSpace, "other files may not use the reserve")
		assert.Contains(t, strings.Join(n.Warnings(), "\n"), "a file in "+backups+" was not written")
		time.Sleep(2 * time.Minute)
		assert.Len(t, n.Warnings(), 1, "the warning about a rejected file expires")
	})
}

func TestScheduledSnapshotsOnNearlyFullDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := clustertest.New(t, clustertest.Config{})
		n := c.Nodes[0]
		n.Config.Schedule = schedule.Config{
			Location: dir,
			Dir:      dir,
			Interval: time.Minute,
			Retain:   10,
			Open: func(_ context.Context, writer string) (backup.Storage, error) {
				return backup.OpenDirectory(dir, writer)
			},
		}
		c.Start()
		time.Sleep(150 * time.Second)
		saved := fileNames(t, dir)
		require.Len(t, saved, 3)
		// The oldest snapshot was named by a clock that was ahead.
		oldest := filepath.Join(dir, strings.Replace(saved[0], "-2", "-3", 1))
		require.NoError(t, os.Rename(filepath.Join(dir, saved[0]), oldest))
		foreign := filepath.Join(dir, "holdfast-19990101T000000.000Z-r1-i1-00000000.snap")
		require.NoError(t, os.WriteFile(foreign, nil, 0o600))
		require.NoError(t, os.Truncate(foreign, hugeBytes(t)))

		restartWithoutDiskSpace(n)
		time.Sleep(time.Minute)
		_, err := n.Member().SaveSnapshot(t.Context(), true /* beforeRestore */)
		require.NoError(t, err)
		kept := fileNames(t, dir)
		require.Len(t, kept, 6, "small snapshots are still saved, and deleting them would not help the log")

		require.NoError(t, os.Truncate(oldest, hugeBytes(t)))
		n.Config.Schedule.Retain = 0
		restartWithoutDiskSpace(n)
		time.Sleep(3 * time.Minute)
		assert.Equal(t, kept, fileNames(t, dir), "the operator keeps all")
		assert.Contains(t, strings.Join(n.Warnings(), "\n"), "failed to save a snapshot to "+dir+": not enough disk space")

		n.Config.Schedule.Retain = 10
		n.Config.Schedule.Interval = time.Hour
		restartWithoutDiskSpace(n)
		time.Sleep(time.Minute)
		newest, err := n.Member().SaveSnapshot(t.Context(), false /* beforeRestore */)
		require.NoError(t, err)
		kept[len(kept)-1] = filepath.Base(newest.File)
		assert.Equal(t, kept, fileNames(t, dir), "only the oldest is replaced")
		assert.Contains(t, strings.Join(n.Warnings(), "\n"), "were deleted early")

		require.NoError(t, os.Truncate(newest.File, hugeBytes(t)))
		require.NoError(t, os.Truncate(filepath.Join(dir, saved[1]), 1<<20))
		time.Sleep(time.Second)
		_, err = n.Member().SaveSnapshot(t.Context(), false /* beforeRestore */)
		require.NoError(t, err, "the snapshots exceed their share, but a new one may replace a larger one")
		assert.NotContains(t, fileNames(t, dir), saved[1])
		assert.Len(t, fileNames(t, dir), len(kept))
	})
}
