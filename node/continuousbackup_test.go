package node_test

import (
	"context"
	"errors"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/internal/replica"
	"holdfast/node/replay"
	"holdfast/node/schedule"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const logInterval = 2 * time.Second

// backedUpCluster is a cluster that backs up to a shared directory, into which a test can inject faults.
type backedUpCluster struct {
	*clustertest.Cluster
	t   *testing.T
	dir string

	fails, hangs, corrupts, losesResponses, listsLogSlowly atomic.Bool
	listings                                               atomic.Int64
}

type faultyStorage struct {
	backup.Storage
	faults *backedUpCluster
}

func (s faultyStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	switch {
	case s.faults.hangs.Load():
		<-ctx.Done()
		return ctx.Err()
	case s.faults.corrupts.Swap(false):
		write = func(io.Writer) error { return nil }
	}
	err := s.Storage.Create(ctx, name, write)
	if s.faults.losesResponses.Swap(false) {
		return errors.New("the response was lost")
	}
	return err
}

func (s faultyStorage) Find(ctx context.Context, dir, suffix string, recursive bool) iter.Seq2[backup.File, error] {
	s.faults.listings.Add(1)
	if dir != "" && s.faults.listsLogSlowly.Load() {
		time.Sleep(time.Minute)
	}
	return s.Storage.Find(ctx, dir, suffix, recursive)
}

func startBackedUp(t *testing.T, members int, interval time.Duration) *backedUpCluster {
	c := &backedUpCluster{Cluster: clustertest.New(t, clustertest.Config{Members: members}), t: t, dir: t.TempDir()}
	for _, n := range c.Nodes {
		n.Config.Replica.SnapshotBytes = 64 << 10
		n.Config.Replica.TrailingBytes = 32 << 10
		n.Config.Replica.SegmentBytes = 16 << 10
		n.Config.Schedule = schedule.Config{
			Location:    c.dir,
			Dir:         c.dir,
			Interval:    interval,
			LogInterval: logInterval,
			Retain:      2,
			Open: func(_ context.Context, writer string) (backup.Storage, error) {
				if c.fails.Load() {
					return nil, errors.New("injected failure")
				}
				storage, err := backup.OpenDirectory(c.dir, writer)
				return faultyStorage{Storage: storage, faults: c}, err
			},
		}
	}
	c.Start()
	time.Sleep(2*logInterval + time.Millisecond) // between two ticks of the schedule
	return c
}

// write writes a value of the given size, waits, and returns the revision.
func (c *backedUpCluster) write(bytes int, wait time.Duration) int64 {
	put := &mvcc.Put{Key: "k", Value: strings.Repeat("v", bytes)}
	result, err := c.Leader().Member().V3(node.Embedder()).Do(c.t.Context(), put, false /* serializable */)
	require.NoError(c.t, err)
	time.Sleep(wait)
	return result.Revision
}

func (c *backedUpCluster) files(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(c.dir, pattern))
	require.NoError(c.t, err)
	return paths
}

func (c *backedUpCluster) warnings() string { return strings.Join(c.Leader().Warnings(), "\n") }

// requireBackup replays the whole backup, and checks the revision at its end and the number of its gaps.
func (c *backedUpCluster) requireBackup(revision int64, gaps int) {
	c.t.Helper()
	storage, err := backup.OpenDirectory(c.dir, "")
	require.NoError(c.t, err)
	defer storage.Close()
	catalog, err := replay.List(c.t.Context(), storage)
	require.NoError(c.t, err)
	reader := replay.Reader{Storage: storage, Lineage: catalog[len(catalog)-1]}
	result, err := reader.Rebuild(c.t.Context(), replay.Target{})
	require.NoError(c.t, err)
	require.Equal(c.t, revision, result.Point.Revision)
	found := 0
	require.NoError(c.t, reader.Changes(c.t.Context(), replay.Target{}, func(step replay.Step) bool {
		if step.Gap {
			found++
		}
		return true
	}))
	require.Equal(c.t, gaps, found, "gaps")
}

func TestBackupContinuesAcrossLeadersAndEndsWithLastWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		listings := c.listings.Load()
		c.requireBackup(c.write(1, logInterval), 0)
		c.requireBackup(c.write(10<<10, logInterval/4), 0) // a quarter of the retained log
		files := c.files("log-*/*")
		time.Sleep(10 * logInterval)
		assert.Equal(t, files, c.files("log-*/*"), "an idle cluster uploads nothing")
		assert.Equal(t, listings, c.listings.Load(), "an upload needs no listing")
		assert.Empty(t, c.warnings())
		for path, want := range map[string]os.FileMode{files[0]: 0o600, filepath.Dir(files[0]): 0o700} {
			info, err := os.Stat(path)
			require.NoError(t, err)
			assert.Equal(t, want, info.Mode().Perm())
		}

		c.fails.Store(true)
		c.write(1, 0)
		c.Leader().Stop()
		c.fails.Store(false)
		time.Sleep(10 * time.Second)
		revision := c.write(1, 0)
		c.Leader().Stop()
		c.requireBackup(revision, 0)
		assert.Len(t, c.files("*.snap"), 1)
	})
}

func TestOneMemberListsLongLogOfBucket(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		for _, n := range c.Nodes {
			n.Stop()
			n.Config.Schedule.Dir = ""
		}
		c.Nodes[0].Start()
		c.Nodes[1].Start()
		time.Sleep(10 * time.Second)
		revision := c.write(1, 2*logInterval)
		c.listings.Store(0)
		c.listsLogSlowly.Store(true)
		saved := c.Nodes[0].Member().ListSaved(t.Context(), replay.Target{})
		c.listsLogSlowly.Store(false)
		assert.Len(t, saved.Failures, 1, "the stopped member")
		require.Len(t, saved.Lineages, 1)
		assert.Equal(t, revision, saved.Lineages[0].End.Revision)
		assert.Equal(t, saved.Lineages[0].Ranges, c.Nodes[1].Health().Backup.Ranges)
		assert.EqualValues(t, 4, c.listings.Load(), "the snapshots of two members, and then the snapshots and the log of one")
	})
}

func TestNewLeaderReportsRecoverableTimeOnlyAfterUpload(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		assert.NotZero(t, c.Leader().Stats().Recoverable)
		c.hangs.Store(true)
		c.Leader().Stop()
		c.write(1, 2*logInterval)
		assert.Zero(t, c.Leader().Stats().Recoverable)
		assert.Greater(t, c.Leader().Stats().LogLag, logInterval)
	})
}

func TestLeaderUploadsLastWritesAfterLosingQuorum(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 2, time.Hour)
		for _, n := range c.Nodes {
			n.Stop()
			n.Config.Schedule.LogInterval = time.Hour
			n.Start()
		}
		time.Sleep(10 * time.Second)
		revision := c.write(1, 0)
		c.Isolate(c.Leader())
		time.Sleep(10 * time.Second)
		c.requireBackup(revision, 0)
	})
}

func TestLongOutagesLeaveGapsButKeepRetention(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, 10*time.Minute)
		first := c.files("*.snap")
		outage := func() {
			c.fails.Store(true)
			for range 30 {
				c.write(20<<10, logInterval/4)
			}
			assert.Contains(t, c.warnings(), "is behind: injected failure")
			c.fails.Store(false)
		}
		outage()
		c.requireBackup(c.write(1, 2*logInterval), 1)
		assert.Empty(t, c.warnings())

		outage()
		revision := c.write(1, time.Minute)
		assert.Len(t, c.files("base-*"), 1, "the next base must wait")
		assert.Contains(t, c.warnings(), "cannot be recovered until the next snapshot")
		assert.Len(t, c.Leader().Health().Backup.Gaps, 2)
		time.Sleep(10 * time.Minute)
		c.requireBackup(revision, 2)
		assert.Len(t, c.files("base-*"), 2)
		assert.FileExists(t, first[0], "bases do not count toward the retention")

		oldLog := c.files("log-*/*")[0]
		others := []string{oldLog + ".copy.log", filepath.Join(c.dir, "log-00000000", filepath.Base(oldLog))}
		for _, path := range others {
			require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
			require.NoError(t, os.Link(oldLog, path))
		}
		c.requireBackup(c.write(1, 10*time.Minute), 0)
		assert.Len(t, c.files("*.snap"), 2)
		assert.NoFileExists(t, oldLog)
		assert.Subset(t, c.files("log-*/*"), others)
	})
}

func TestHigherFeatureLevelGetsOneBaseDespiteRestarts(t *testing.T) {
	for _, members := range []int{1, 3} {
		bubble.Test(t, func(t *testing.T) {
			c := startBackedUp(t, members, time.Hour)
			require.Empty(t, c.files("base-*"))

			// One build cannot raise the level, so lower the level of the saved snapshots instead.
			c.fails.Store(true)
			label := &kernel.SetLabel{Name: "snapshot-feature-level", Value: strconv.Itoa(kernel.BuildFeatureLevel - 1)}
			_, err := node.ReplicaOf(c.Leader().Member()).Propose(t.Context(), replica.Internal(), label)
			require.NoError(t, err)
			for range 3 {
				leader := c.Leader()
				leader.Stop()
				c.fails.Store(false)
				leader.Start()
				time.Sleep(5 * logInterval)
				c.requireBackup(c.write(1, 2*logInterval), 0)
				assert.Len(t, c.files("base-*"), 1)
			}
		})
	}
}

func TestBackupRepairsDamagedAndDeletedFiles(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, time.Minute)
		for _, losesResponse := range []bool{false, true} {
			c.corrupts.Store(true)
			c.losesResponses.Store(losesResponse)
			c.write(1, logInterval)
			c.requireBackup(c.write(1, logInterval), 0)
		}
		require.NoError(t, os.Remove(c.files("log-*/*")[0]))
		c.requireBackup(c.write(1, time.Minute), 0)
		assert.Empty(t, c.files("base-*"))

		for _, path := range c.files("*") {
			require.NoError(t, os.RemoveAll(path))
		}
		c.requireBackup(c.write(1, 2*logInterval), 0)
	})
}

func TestFileAheadOfClusterIsReportedAndIgnored(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, time.Minute)
		ahead := filepath.Join(c.files("log-*")[0], "000000000002-000000009000-r1-20000101T000000.000Z.log")
		require.NoError(t, os.WriteFile(ahead, nil, 0o600))
		time.Sleep(time.Minute)
		revision := c.write(1, logInterval)
		assert.Contains(t, c.warnings(), "reaches log index 9000, which is ahead of this cluster")
		require.NoError(t, os.Remove(ahead))
		c.requireBackup(revision, 0)
	})
}

func TestHangingLocationBlocksNeitherWritesNorStop(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, time.Hour)
		c.hangs.Store(true)
		for range 8 {
			c.write(20<<10, logInterval)
		}
		assert.Contains(t, c.warnings(), "is behind: the location is slow or does not respond")
		began := time.Now()
		c.Leader().Stop()
		assert.Less(t, time.Since(began), 5*time.Second, "in virtual time")
	})
}

func TestLogFilesNeverUseDiskReserve(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, time.Hour)
		restartWithoutDiskSpace(c.Leader())
		files := c.files("*/*")
		c.write(1, time.Minute)
		assert.Equal(t, files, c.files("*/*"), "deleting them would not help")
		assert.Contains(t, c.warnings(), "is behind: not enough disk space")
	})
}
