package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/schedule"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// noticeTime is how long the leader may take to notice and replace a deleted file.
const noticeTime = time.Minute + 3*logInterval

// locationKinds lists the settings that determine how a leader notices deletions.
var locationKinds = map[string]locationKind{
	"directory":             {logInterval: logInterval},
	"directory without log": {},
	"bucket":                {isBucket: true, logInterval: logInterval},
	"bucket without log":    {isBucket: true},
}

type locationKind struct {
	isBucket    bool
	logInterval time.Duration
}

// start starts a cluster with daily snapshots, and waits for the first one.
func (k locationKind) start(t *testing.T, members int) *backedUpCluster {
	c := newBackedUp(t, members, 24*time.Hour, t.TempDir())
	for _, n := range c.Nodes {
		n.Config.Schedule.LogInterval = k.logInterval
		if k.isBucket {
			n.Config.Schedule.Dir = ""
		}
	}
	c.Start()
	time.Sleep(2 * logInterval)
	return c
}

func forEachLocation(t *testing.T, members int, test func(*testing.T, *backedUpCluster)) {
	for name, kind := range locationKinds {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { test(t, kind.start(t, members)) })
		})
	}
}

func (c *backedUpCluster) remove(pattern string) {
	paths := c.files(pattern)
	require.NotEmpty(c.t, paths)
	for _, path := range paths {
		require.NoError(c.t, os.RemoveAll(path))
	}
}

// requireTrueStatus checks that the ranges in the status are those of the files.
func (c *backedUpCluster) requireTrueStatus() {
	c.t.Helper()
	if status := c.Leader().Health().Backup; status != nil {
		listed := c.Leader().Member().ListSaved(c.t.Context(), replay.Target{}).Lineages
		require.Len(c.t, listed, 1)
		require.Equal(c.t, listed[0].Ranges, status.Ranges)
	}
}

func TestEmptiedLocationGetsNewSnapshotEachTime(t *testing.T) {
	forEachLocation(t, 1, func(t *testing.T, c *backedUpCluster) {
		for range 3 {
			revision := c.write(1, 2*logInterval)
			c.remove("*")
			time.Sleep(noticeTime)
			c.requireBackup(revision, 0)
			c.requireTrueStatus()
			assert.Empty(t, c.warnings())
		}
	})
}

func TestDeletedNewestSnapshotIsReplaced(t *testing.T) {
	forEachLocation(t, 1, func(t *testing.T, c *backedUpCluster) {
		revision := c.write(1, 0)
		c.remove(filepath.Base(c.takeSnapshot()))
		time.Sleep(noticeTime)
		snapshots := c.Leader().Member().ListSaved(t.Context(), replay.Target{}).Snapshots
		require.Len(t, snapshots, 2)
		assert.Equal(t, revision, snapshots[1].Revision)
	})
}

func TestNewLeaderReplacesSnapshotOfFormerLeader(t *testing.T) {
	forEachLocation(t, 3, func(t *testing.T, c *backedUpCluster) {
		revision := c.write(1, 2*logInterval)
		c.Leader().Stop()
		c.remove("*")
		c.Leader() // waits for the election
		time.Sleep(2 * logInterval)
		c.requireBackup(revision, 0)
	})
}

func TestRestartedMemberReplacesNewestSnapshot(t *testing.T) {
	forEachLocation(t, 1, func(t *testing.T, c *backedUpCluster) {
		c.restart(func(cfg *schedule.Config) { cfg.Interval = 10 * time.Second })
		snapshots := c.files("*.snap")
		require.Len(t, snapshots, 2)
		c.restart(func(cfg *schedule.Config) {
			cfg.Interval = 24 * time.Hour
			c.remove(filepath.Base(snapshots[1]))
		})
		assert.Len(t, c.files("*.snap"), 2)
	})
}

func TestLostSnapshotIsReportedUntilItIsReplaced(t *testing.T) {
	forEachLocation(t, 1, func(t *testing.T, c *backedUpCluster) {
		c.rejectsUploads.Store(true)
		c.remove("*")
		time.Sleep(noticeTime)
		assert.Contains(t, c.warnings(), "the newest snapshot is missing")
		if status := c.Leader().Health().Backup; status != nil {
			assert.Empty(t, status.Ranges)
		}
		c.rejectsUploads.Store(false)
		time.Sleep(noticeTime)
		assert.Empty(t, c.warnings())
	})
}

func TestDeletedLogFilesAreUploadedAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := locationKinds["bucket"].start(t, 1)
		c.write(1, 2*logInterval)
		c.remove("log-*")
		c.requireBackup(c.write(1, noticeTime), 0)
		c.requireTrueStatus()
	})
}

func TestDeletedOldSnapshotOnlyShortensRange(t *testing.T) {
	forEachLocation(t, 1, func(t *testing.T, c *backedUpCluster) {
		oldest := c.files("*.snap")[0]
		c.write(1, 2*logInterval)
		newest := c.takeSnapshot()
		time.Sleep(2 * logInterval)
		c.remove(filepath.Base(oldest))
		time.Sleep(noticeTime)
		assert.Equal(t, []string{newest}, c.files("*.snap"))
		c.requireTrueStatus()
	})
}

func TestElectionDoesNotCountAsDeletion(t *testing.T) {
	forEachLocation(t, 3, func(t *testing.T, c *backedUpCluster) {
		snapshots := c.files("*.snap")
		c.Leader().Stop()
		c.write(1, 2*logInterval) // a new leader checks immediately
		assert.Equal(t, snapshots, c.files("*.snap"))
	})
}

func TestOutageDoesNotCountAsDeletion(t *testing.T) {
	forEachLocation(t, 1, func(t *testing.T, c *backedUpCluster) {
		c.write(1, 2*logInterval)
		snapshots := c.files("*.snap")
		c.failsToList.Store(true)
		c.failsToRead.Store(true)
		time.Sleep(2 * noticeTime)
		assert.NotEmpty(t, c.warnings(), "even an idle cluster notices the outage")
		c.failsToList.Store(false)
		c.failsToRead.Store(false)
		time.Sleep(noticeTime)
		assert.Empty(t, c.warnings())
		assert.Equal(t, snapshots, c.files("*.snap"))
	})
}
