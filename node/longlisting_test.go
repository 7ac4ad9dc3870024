package node_test

import (
	"context"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// oldBucket is a cluster whose bucket has a long log. Listings that include its oldest file are counted, and can be blocked.
type oldBucket struct {
	*backedUpCluster
	oldest       atomic.Pointer[string]
	longListings atomic.Int64
	blocked      atomic.Bool
	// snapshotListings counts the listings of all snapshots.
	snapshotListings atomic.Int64
}

type oldStorage struct {
	backup.Storage
	bucket *oldBucket
}

func (s oldStorage) Find(ctx context.Context, q backup.Query) iter.Seq2[backup.File, error] {
	if q == (backup.Query{}) {
		s.bucket.snapshotListings.Add(1)
	}
	if oldest := s.bucket.oldest.Load(); oldest != nil && q.Dir != "" && q.Matches(*oldest) {
		s.bucket.longListings.Add(1)
		for s.bucket.blocked.Load() && ctx.Err() == nil {
			time.Sleep(time.Second) // of the bubble's clock
		}
	}
	return s.Storage.Find(ctx, q)
}

// startOldBucket starts three members that keep all snapshots, and saves several with log files between them.
func startOldBucket(t *testing.T, interval time.Duration) *oldBucket {
	c := &oldBucket{backedUpCluster: newBackedUp(t, 3, interval, t.TempDir())}
	for _, n := range c.Nodes {
		cfg := &n.Config.Schedule
		cfg.Dir = ""
		cfg.Retain = 0
		open := cfg.Open
		cfg.Open = func(ctx context.Context, writer string) (backup.Storage, error) {
			storage, err := open(ctx, writer)
			return oldStorage{Storage: storage, bucket: c}, err
		}
	}
	c.Start()
	c.writeEntries(3)
	c.writeEntries(100)
	for range 6 {
		c.writeEntries(3)
		c.writeEntries(3)
		c.takeSnapshot()
	}
	c.writeEntries(3)
	oldest, err := filepath.Rel(c.dir, c.files("log-*/*")[0])
	require.NoError(t, err)
	c.oldest.Store(&oldest)
	return c
}

// keepWriting writes twice per log interval.
func (c *oldBucket) keepWriting(d time.Duration) {
	for range d / (logInterval / 2) {
		c.write(1, logInterval/2)
	}
	time.Sleep(2 * logInterval)
}

// requireNoOverlap checks that no entry was uploaded twice, as it is if old log files are mistaken for a gap.
func (c *oldBucket) requireNoOverlap() {
	var previous uint64
	for _, path := range c.files("log-*/*") {
		var first, last uint64
		_, err := fmt.Sscanf(filepath.Base(path), "%d-%d", &first, &last)
		require.NoError(c.t, err)
		require.Greater(c.t, first, previous, path)
		previous = last
	}
	require.Empty(c.t, c.files("base-*"))
}

func TestUploadsAndSnapshotsListNoOldLogFiles(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startOldBucket(t, time.Hour)
		c.takeSnapshot()
		c.losesResponses.Store(true)
		c.writeEntries(3)
		c.requireBackup(c.writeEntries(3), 0)
		assert.Zero(t, c.longListings.Load())
		c.requireTrueStatus()
		c.requireNoOverlap()
	})
}

func TestCheckForDeletionsListsOldSnapshotsOnlyAfterLoss(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startOldBucket(t, time.Hour)
		c.snapshotListings.Store(0)
		revision := c.write(1, 3*noticeTime)
		assert.Zero(t, c.snapshotListings.Load())

		c.remove("*")
		time.Sleep(noticeTime)
		c.requireBackup(revision, 0)
		c.requireTrueStatus()
	})
}

func TestNewLeaderUploadsWhileItListsOldLogFiles(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startOldBucket(t, time.Hour)
		c.blocked.Store(true)
		former := c.Leader()
		former.Stop()
		c.writeEntries(3)
		former.Start()
		c.takeSnapshot()
		c.requireBackup(c.write(1, time.Minute), 0)
		assert.Empty(t, c.warnings())
		recent := c.Leader().Health().Backup
		require.Len(t, recent.Ranges, 1, "the old log is not reported as a gap")

		c.blocked.Store(false)
		time.Sleep(2 * logInterval)
		assert.EqualValues(t, 1, c.longListings.Load())
		assert.Less(t, c.Leader().Health().Backup.Ranges[0].First.Index, recent.Ranges[0].First.Index)
		c.requireTrueStatus()
		c.requireNoOverlap()
	})
}

func TestNewLeaderFillsGapsBeforeRecentSnapshots(t *testing.T) {
	for name, isOld := range map[string]bool{"end of the log": false, "old file": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startOldBucket(t, time.Hour)
				c.Leader().Stop()
				logs := c.files("log-*/*")
				lost := logs[len(logs)-7:]
				if isOld {
					lost = logs[2:3]
				}
				for _, path := range lost {
					require.NoError(t, os.Remove(path))
				}
				c.blocked.Store(!isOld)
				c.requireBackup(c.writeEntries(1), 0)
				c.blocked.Store(false)
				files := len(c.files("log-*/*"))
				for range 4 {
					c.takeSnapshot()
					c.writeEntries(1)
				}
				assert.Len(t, c.files("log-*/*"), files+4, "a gap is filled only once")
				c.requireTrueStatus()
			})
		})
	}
}

func TestAppendOnlyBucketIsListedOnceUntilDeletionsAreAllowed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const interval = time.Minute
		c := startOldBucket(t, interval)
		c.deniesDeletions.Store(true)
		oldest := c.files("log-*/*")[0]
		for _, path := range c.files("*.snap")[:3] { // their log is now pruned, as it would be after a week
			require.NoError(t, os.Remove(path))
		}
		c.keepWriting(interval)
		c.longListings.Store(0)
		c.keepWriting(3 * interval)
		assert.Zero(t, c.longListings.Load())
		assert.Empty(t, c.warnings())

		c.deniesDeletions.Store(false)
		c.keepWriting(interval)
		assert.NoFileExists(t, oldest)
		c.requireBackup(c.writeEntries(1), 0)
	})
}

func TestStatusOmitsOldLogFilesThatHaveExpired(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const interval = time.Minute
		c := startOldBucket(t, interval)
		expired := c.files("log-*/*")[:3]
		for range 30 { // so that the Raft log cannot replace them
			c.write(8<<10, logInterval/2)
		}
		c.keepWriting(2 * interval)
		for _, path := range slices.Backward(expired) {
			require.NoError(t, os.Remove(path))
		}
		c.keepWriting(interval)
		listed := c.Leader().Member().ListSaved(t.Context(), replay.Target{}).Lineages[0]
		require.NotEmpty(t, listed.Gaps)
		c.requireTrueStatus()
	})
}
