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
	"holdfast/node/schedule"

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

func TestOptionalFilesLeaveDiskReserve(t *testing.T) {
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

		_, err = m.BackupTables(t.Context(), node.Embedder(), backup.Request{BackupID: "b", Location: "file://" + backups})
		assert.ErrorIs(t, err, node.ErrNoSpace)
		assert.Empty(t, fileNames(t, backups))
		assert.Contains(t, strings.Join(n.Warnings(), "\n"), "a file in "+backups+" was not written")

		snapshot, err := m.Snapshot(node.Embedder(), 0)
		require.NoError(t, err)
		defer snapshot.Close()
		t.Setenv("TMPDIR", backups) // on the same file system
		_, _, err = snapshot.CreateScratch()
		assert.ErrorIs(t, err, node.ErrNoSpace)

		var archive bytes.Buffer
		require.NoError(t, snapshot.WriteArchive(&archive))
		restore, err := m.BeginRestore(node.Embedder())
		require.NoError(t, err)
		defer restore.Close()
		assert.ErrorIs(t, restore.Run(t.Context(), &archive), node.ErrNoSpace)
		assert.Empty(t, fileNames(t, filepath.Join(n.Config.DataDir, "holdfast-tmp")))

		time.Sleep(2 * time.Minute)
		assert.Len(t, n.Warnings(), 1, "the warning about a rejected file expires")
	})
}

func TestScheduledSnapshotsYieldToLogExceptNewest(t *testing.T) {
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
		require.NoError(t, os.Rename(filepath.Join(dir, saved[0]), filepath.Join(dir, strings.Replace(saved[0], "-2", "-3", 1))))
		const foreign = "holdfast-19990101T000000.000Z-r1-i1-00000000.snap"
		require.NoError(t, os.WriteFile(filepath.Join(dir, foreign), nil, 0o600))
		kept := []string{foreign, saved[2]}

		restartWithoutDiskSpace(n)
		time.Sleep(5 * time.Second)
		assert.Equal(t, kept, fileNames(t, dir), "no snapshot is due yet")
		assert.Contains(t, strings.Join(n.Warnings(), "\n"), "were deleted early")

		_, err := n.Member().SaveSnapshot(t.Context(), false /* beforeRestore */)
		assert.ErrorIs(t, err, node.ErrNoSpace)
		time.Sleep(3 * time.Minute)
		assert.Equal(t, kept, fileNames(t, dir))
		assert.Contains(t, strings.Join(n.Warnings(), "\n"), "failed to save a snapshot to "+dir+": write archive: not enough disk space")
	})
}
