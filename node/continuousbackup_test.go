package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/schedule"
	"holdfast/node/health"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const logInterval = 2 * time.Second

// backedUpCluster is a cluster that backs up to a shared directory, into which a test can inject faults.
type backedUpCluster struct {
	*clustertest.Cluster
	t   *testing.T
	dir string
	// keys is what requireBackup reads with.
	keys replay.Keys

	fails, hangs, corrupts, losesResponses, listsLogSlowly, listsNever     atomic.Bool
	failsToList, failsToRead, deniesReads, deniesDeletions, rejectsUploads atomic.Bool
	listings                                                               atomic.Int64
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
	case s.faults.rejectsUploads.Load():
		return errors.New("injected failure")
	case s.faults.corrupts.Swap(false):
		write = func(io.Writer) error { return nil }
	}
	err := s.Storage.Create(ctx, name, write)
	if s.faults.losesResponses.Swap(false) {
		return errors.New("the response was lost")
	}
	return err
}

func (s faultyStorage) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if s.faults.failsToRead.Load() {
		return nil, errors.New("injected failure")
	}
	if s.faults.deniesReads.Load() {
		return nil, os.ErrPermission
	}
	return s.Storage.Open(ctx, name)
}

func (s faultyStorage) Remove(ctx context.Context, name string) error {
	if s.faults.deniesDeletions.Load() {
		return os.ErrPermission
	}
	return s.Storage.Remove(ctx, name)
}

func (s faultyStorage) Find(ctx context.Context, q backup.Query) iter.Seq2[backup.File, error] {
	s.faults.listings.Add(1)
	if s.faults.failsToList.Load() {
		return func(yield func(backup.File, error) bool) { yield(backup.File{}, errors.New("injected failure")) }
	}
	if s.faults.listsNever.Load() {
		<-ctx.Done()
		time.Sleep(time.Millisecond) // like a system call, it ends after the caller has given up
	}
	if q.Dir != "" && s.faults.listsLogSlowly.Load() {
		time.Sleep(time.Minute)
	}
	return s.Storage.Find(ctx, q)
}

func startBackedUp(t *testing.T, members int, interval time.Duration) *backedUpCluster {
	c := newBackedUp(t, members, interval, t.TempDir())
	c.Start()
	time.Sleep(2*logInterval + time.Millisecond) // between two ticks of the schedule
	return c
}

func newBackedUp(t *testing.T, members int, interval time.Duration, dir string) *backedUpCluster {
	c := &backedUpCluster{Cluster: clustertest.New(t, clustertest.Config{Members: members}), t: t, dir: dir}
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

func (c *backedUpCluster) allFiles() []string { return append(c.files("*"), c.files("*/*")...) }

func (c *backedUpCluster) warnings() string { return strings.Join(c.Leader().Warnings(), "\n") }

// requireBackup replays the whole backup, and checks the revision at its end and the number of its gaps.
func (c *backedUpCluster) requireBackup(revision int64, gaps int) {
	c.t.Helper()
	storage, err := backup.OpenDirectory(c.dir, "")
	require.NoError(c.t, err)
	defer storage.Close()
	storage = replay.WithKeys(storage, func() (replay.Keys, error) { return c.keys, nil })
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

func TestCheckNoBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newBackedUp(t, 1, time.Hour, t.TempDir())
		check := func() error { return c.Nodes[0].Config.Schedule.CheckNoBackup(t.Context()) }
		require.NoError(t, os.WriteFile(filepath.Join(c.dir, "notes.txt"), nil, 0o600))
		require.NoError(t, check())
		for _, fault := range []*atomic.Bool{&c.fails, &c.failsToList} {
			fault.Store(true)
			require.ErrorContains(t, check(), "cannot check whether "+c.dir+" holds a backup")
			fault.Store(false)
		}

		c.Start()
		c.write(10, 2*logInterval)
		c.Nodes[0].Stop()
		require.ErrorContains(t, check(), "holds the backup of an earlier cluster")
		for _, snapshot := range c.files("*.snap") {
			require.NoError(t, os.Remove(snapshot))
		}
		require.ErrorContains(t, check(), "holds the backup of an earlier cluster", "the log files remain")
		c.remove("log-*/*")
		require.NoError(t, check(), "an empty directory for log files")
		require.NoError(t, os.RemoveAll(c.dir))
		require.NoError(t, check(), "a missing directory")
		require.NoDirExists(t, c.dir)
	})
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
		assert.EqualValues(t, 5, c.listings.Load(),
			"the snapshots of two members, the snapshots and the log of one, and the leader's check during that minute")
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
		c.requireBackup(c.write(1, 20*time.Minute), 0)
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

// clone copies the disks of all members to a stopped cluster on another network, which has the same location.
func (c *backedUpCluster) clone(interval time.Duration) *backedUpCluster {
	clone := newBackedUp(c.t, len(c.Nodes), interval, c.dir)
	synctest.Wait() // the members must not write during the copy
	for i, n := range c.Nodes {
		require.NoError(c.t, os.CopyFS(clone.Nodes[i].Config.DataDir, os.DirFS(n.Config.DataDir)))
	}
	return clone
}

// writeEntries adds at least count entries to the log, and returns the last revision once it has been uploaded.
func (c *backedUpCluster) writeEntries(count int) int64 {
	for range count {
		c.write(1, 0)
	}
	return c.write(1, 2*logInterval)
}

func (c *backedUpCluster) restart(change func(*schedule.Config)) {
	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		change(&n.Config.Schedule)
	}
	c.Start()
	time.Sleep(10 * time.Second)
}

func (c *backedUpCluster) takeSnapshot() string {
	saved, err := c.Leader().Member().SaveSnapshot(c.t.Context(), false /* beforeRestore */)
	require.NoError(c.t, err)
	return saved.File
}

// restore restores a snapshot into the running cluster.
func (c *backedUpCluster) restore(path string) {
	file, err := os.Open(path)
	require.NoError(c.t, err)
	defer file.Close()
	restore, err := c.Leader().Member().BeginRestore(node.Embedder())
	require.NoError(c.t, err)
	defer restore.Close()
	require.NoError(c.t, restore.Run(c.t.Context(), file))
}

// requireRunning checks that no member has stopped the backup, and that a new write becomes recoverable.
func (c *backedUpCluster) requireRunning() {
	c.t.Helper()
	c.requireBackup(c.write(1, 2*logInterval), 0)
	for _, n := range c.Nodes {
		require.False(c.t, n.Stats().BackupStopped)
	}
}

func TestCloneStopsUsingLocationOfOriginal(t *testing.T) {
	for name, row := range map[string]struct {
		members     int
		logInterval time.Duration
	}{
		"three members":  {members: 3, logInterval: logInterval},
		"only snapshots": {members: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				original := startBackedUp(t, row.members, time.Hour)
				clone := original.clone(time.Hour)
				original.writeEntries(50)
				if row.logInterval == 0 {
					original.takeSnapshot()
					time.Sleep(logInterval)
					require.NoError(t, os.RemoveAll(original.files("log-*")[0]))
					original.fails.Store(true)
				}
				files := original.allFiles()

				clone.restart(func(s *schedule.Config) { s.LogInterval = row.logInterval })
				clone.writeEntries(100) // the location is no longer ahead
				clone.restore(original.files("*.snap")[0])
				clone.restart(func(s *schedule.Config) {
					s.Location += "/"
					s.Interval = time.Second
				})
				for _, n := range clone.Nodes {
					_, err := n.Member().SaveSnapshot(t.Context(), false /* beforeRestore */)
					assert.ErrorIs(t, err, node.ErrLocationAhead)
					assert.True(t, n.Stats().BackupStopped)
					require.Len(t, n.Warnings(), 1)
					assert.Regexp(t, "has stopped: .* new --snapshot-location", n.Warnings()[0])
				}
				require.Equal(t, files, original.allFiles())
				original.fails.Store(false)
				original.requireRunning()

				clone.dir = t.TempDir()
				clone.restart(func(s *schedule.Config) {
					s.Dir = clone.dir
					s.Interval = time.Hour
					s.LogInterval = logInterval
				})
				clone.requireRunning()
				assert.Empty(t, clone.warnings())
			})
		})
	}
}

// A start adds a few entries, so the copy of a quiet cluster is no longer behind the location when it first lists it.
func TestCopyOfQuietClusterStopsUsingLocation(t *testing.T) {
	for name, row := range map[string]struct {
		members                 int
		damagedLast, failedRead bool
	}{
		"one member":               {members: 1},
		"three members":            {members: 3},
		"the last file is damaged": {members: 3, damagedLast: true},
		"the first read fails":     {members: 1, failedRead: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				original := startBackedUp(t, row.members, time.Hour)
				clone := original.clone(time.Hour)
				original.writeEntries(0)
				if row.damagedLast {
					original.writeEntries(0)
					require.NoError(t, os.Truncate(slices.Max(original.files("log-*/*")), 10))
				}
				files := original.allFiles()

				clone.fails.Store(true)
				clone.restart(func(s *schedule.Config) {
					if row.failedRead {
						failFirstRead(s)
					}
				})
				clone.writeEntries(10)
				clone.fails.Store(false)
				time.Sleep(2 * logInterval)
				assert.True(t, clone.Leader().Stats().BackupStopped)
				assert.Equal(t, files, original.allFiles())

				original.takeSnapshot()
				original.requireRunning()
			})
		})
	}
}

// failFirstRead makes the first read after each opening of the location fail.
func failFirstRead(s *schedule.Config) {
	open := s.Open
	s.Open = func(ctx context.Context, writer string) (backup.Storage, error) {
		storage, err := open(ctx, writer)
		return &flakyReader{Storage: storage}, err
	}
}

type flakyReader struct {
	backup.Storage
	failed atomic.Bool
}

func (r *flakyReader) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if !r.failed.Swap(true) {
		return nil, errors.New("injected failure")
	}
	return r.Storage.Open(ctx, name)
}

func TestCloneThatCannotReadLocationChangesNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		original := startBackedUp(t, 1, time.Hour)
		clone := original.clone(time.Second)
		original.writeEntries(50)
		original.fails.Store(true)
		incomplete := fmt.Sprintf(".holdfast-log-%x.tmp", original.Leader().Member().ID())
		require.NoError(t, os.WriteFile(filepath.Join(original.dir, incomplete), nil, 0o600))
		files := original.files("*")

		clone.failsToList.Store(true)
		clone.restart(func(*schedule.Config) {})
		clone.deniesReads.Store(true)
		clone.failsToList.Store(false)
		time.Sleep(logInterval)
		assert.True(t, clone.Leader().Stats().BackupStopped)
		assert.Equal(t, files, original.files("*"))
	})
}

func TestRecoveredCloneBacksUpItsOwnLineage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		original := startBackedUp(t, 1, time.Hour)
		clone := original.clone(time.Hour)
		original.writeEntries(50)
		clone.restart(func(*schedule.Config) {})
		require.True(t, clone.Leader().Stats().BackupStopped)

		clone.Nodes[0].Config.ForceNewCluster = true
		clone.Nodes[0].Config.PeerURLs = []string{"http://staging:2380"}
		clone.restart(func(*schedule.Config) {})
		clone.requireRunning()
	})
}

func TestDamagedFilesAheadOfClusterDoNotStopBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, time.Minute)
		first := c.files("*.snap")[0]
		snapshot, _ := replay.ParseSnapshot(filepath.Base(first))
		snapshot.Index = 9000
		misnamed := filepath.Join(c.dir, snapshot.Name())
		require.NoError(t, os.Link(first, misnamed))
		snapshot.Index++
		empty := []string{
			filepath.Join(c.dir, snapshot.Name()),
			filepath.Join(c.files("log-*")[0], "000000000002-000000009000-r1-20000101T000000.000Z.log"),
		}
		for _, path := range empty {
			require.NoError(t, os.WriteFile(path, nil, 0o600))
		}
		c.failsToRead.Store(true)
		time.Sleep(time.Minute)
		c.failsToRead.Store(false)
		time.Sleep(time.Minute)
		revision := c.write(1, logInterval)
		for _, path := range append(empty, misnamed) {
			require.NoError(t, os.Remove(path))
		}
		c.requireBackup(revision, 0)
	})
}

func TestOwnFilesDoNotStopBackup(t *testing.T) {
	for name, disturb := range map[string]func(*backedUpCluster){
		"slow listing": func(c *backedUpCluster) {
			c.listsLogSlowly.Store(true)
			var snapshot sync.WaitGroup
			leader := c.Leader().Member()
			snapshot.Go(func() {
				_, err := leader.SaveSnapshot(c.t.Context(), false /* beforeRestore */)
				assert.NoError(c.t, err)
			})
			c.writeEntries(10)
			c.listsLogSlowly.Store(false)
			snapshot.Wait()
		},
		"deposed leader that lists its successor's files": func(c *backedUpCluster) {
			c.listsLogSlowly.Store(true)
			c.losesResponses.Store(true)
			c.write(1, 3*logInterval)
			c.listsLogSlowly.Store(false)
			c.Isolate(c.Leader())
			time.Sleep(10 * time.Second)
			c.writeEntries(10)
			time.Sleep(2 * time.Minute)
			c.Network.HealAll()
			time.Sleep(10 * time.Second)
		},
		"late upload": func(c *backedUpCluster) {
			c.writeEntries(10)
			last := slices.Max(c.files("log-*/*"))
			require.NoError(c.t, os.Rename(last, last+".late"))
			c.restart(func(*schedule.Config) {})
			require.NoError(c.t, os.Rename(last+".late", last))
		},
		"failed listing": func(c *backedUpCluster) {
			c.failsToList.Store(true)
			c.takeSnapshot()
			c.failsToList.Store(false)
		},
		"compacted entries in the newest file": func(c *backedUpCluster) {
			c.writeEntries(1)
			c.rejectsUploads.Store(true)
			for range 30 {
				c.write(20<<10, logInterval/4)
			}
			c.rejectsUploads.Store(false)
			time.Sleep(2 * logInterval)
			require.NoError(c.t, os.RemoveAll(c.files("holdfast-*")[0])) // requireRunning allows no gap
		},
		"damaged newest file": func(c *backedUpCluster) {
			c.writeEntries(1)
			last := slices.Max(c.files("log-*/*"))
			contents, err := os.ReadFile(last)
			require.NoError(c.t, err)
			contents[len(contents)-8] ^= 1 // in an entry, which only the checksum after it shows
			require.NoError(c.t, os.WriteFile(last, contents, 0o600))
			c.restart(func(*schedule.Config) {})
		},
		"unreadable newest file": func(c *backedUpCluster) {
			c.writeEntries(1)
			c.deniesReads.Store(true)
			c.restart(func(*schedule.Config) {})
			c.deniesReads.Store(false)
		},
		"online restore": func(c *backedUpCluster) {
			c.writeEntries(10)
			c.restore(c.files("*.snap")[0])
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startBackedUp(t, 3, time.Hour)
				disturb(c)
				c.write(1, 0)
				c.takeSnapshot()
				c.requireRunning()
			})
		})
	}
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

// The listing after a snapshot repairs gaps, so each upload is checked before the next one.
func TestUploaderSkipsNoEntryThatLogStillHas(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, time.Hour)
		requireNoSkip := func() {
			c.requireBackup(c.write(1, logInterval), 0)
			require.Empty(t, c.files("base-*"))
		}
		for _, fault := range []*atomic.Bool{&c.fails, &c.rejectsUploads, &c.failsToRead, &c.losesResponses, &c.corrupts} {
			for _, failedUploads := range []int{1, 3} {
				for range failedUploads {
					fault.Store(true)
					c.write(1, logInterval)
				}
				fault.Store(false)
				requireNoSkip()
			}
		}
		c.write(1, 0)
		c.takeSnapshot()
		requireNoSkip()
	})
}

func TestRequestedSnapshotsDoNotShortenRetention(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, time.Minute)
		first := c.files("*.snap")[0]
		for range 3 {
			c.write(1, 0)
			c.takeSnapshot()
		}
		time.Sleep(time.Minute)
		assert.FileExists(t, first)
		time.Sleep(2 * time.Minute)
		assert.Len(t, c.files("*.snap"), 2)
	})
}

func TestMembersCompareLocationAndEncryption(t *testing.T) {
	long := "s3://bucket/" + strings.Repeat("世", kernel.MaxNameBytes)
	for name, tt := range map[string]struct {
		first, second string
		encrypted     bool
		want          string
	}{
		"two spellings":   {first: "s3://bucket/prod", second: "S3://bucket/prod/", want: "^all 2 voters"},
		"two directories": {first: "/a", second: "/b", want: "^all 2 voters"},
		"one directory":   {first: "s3://bucket/prod", second: "/b", want: `disagree on --snapshot-location .*s3://bucket/prod, .*a directory`},
		"one location":    {first: "/a", want: `disagree on --snapshot-location .*none`},
		"long URLs":       {first: long + "a", second: long + "b", want: "disagree on --snapshot-location"},
		"one key":         {first: "/a", second: "/a", encrypted: true, want: `disagree on --snapshot-key-file .*set, .*none`},
	} {
		bubble.Test(t, func(t *testing.T) {
			c := newBackedUp(t, 2, time.Hour, t.TempDir())
			for i, location := range []string{tt.first, tt.second} {
				c.Nodes[i].Config.Schedule.Location = location
				if strings.Contains(location, "://") {
					c.Nodes[i].Config.Schedule.Dir = ""
				}
			}
			if tt.encrypted {
				newKeyFile(t).use(&c.Nodes[0].Config.Schedule)
			}
			c.Start()
			time.Sleep(5 * time.Second)
			report := c.Leader().Health()
			assert.Regexp(t, tt.want, report.Message(), name)
		})
	}
}

func TestDeniedDeletionsAreReportedUnlessAllSnapshotsAreKept(t *testing.T) {
	for retain, want := range map[int]string{0: "^$", 99: "failed to delete"} {
		bubble.Test(t, func(t *testing.T) {
			c := startBackedUp(t, 1, time.Hour)
			c.writeEntries(1)
			first := c.files("*.snap")[0]
			c.takeSnapshot()
			require.NoError(t, os.Remove(first)) // its log is now pruned, as it would be after a week
			c.deniesDeletions.Store(true)
			c.restart(func(s *schedule.Config) {
				s.Dir = ""
				s.Retain = retain
				s.Interval = 5 * time.Second
			})
			assert.Regexp(t, want, c.warnings())
		})
	}
}

// keyFile is a file that initially holds one key.
type keyFile struct {
	t         *testing.T
	path, key string
}

func newKeyFile(t *testing.T) keyFile {
	key, err := replay.GenerateKey()
	require.NoError(t, err)
	f := keyFile{t: t, path: filepath.Join(t.TempDir(), "key"), key: key}
	f.set(key)
	return f
}

// set replaces the keys in the file, and returns them.
func (f keyFile) set(lines ...string) replay.Keys {
	require.NoError(f.t, os.WriteFile(f.path+".new", []byte(strings.Join(lines, "\n")), 0o600))
	require.NoError(f.t, os.Rename(f.path+".new", f.path))
	keys, err := replay.ReadKeys(f.path)
	require.NoError(f.t, err)
	return keys
}

// use configures a schedule with the file. The location counts as a bucket, which the uploader keeps open.
func (f keyFile) use(s *schedule.Config) {
	s.Keys = func() (replay.Keys, error) { return replay.ReadKeys(f.path) }
	s.Dir = ""
}

func startEncrypted(t *testing.T) (*backedUpCluster, keyFile) {
	c := newBackedUp(t, 1, time.Minute, t.TempDir())
	file := newKeyFile(t)
	file.use(&c.Nodes[0].Config.Schedule)
	c.keys = file.set(file.key)
	c.Start()
	time.Sleep(2*logInterval + time.Millisecond)
	return c, file
}

func TestRotationNeedsNoRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, file := startEncrypted(t)
		next := newKeyFile(t)
		c.keys = file.set(next.key, file.key)
		c.requireRunning()
		last, err := os.ReadFile(slices.Max(c.files("log-*/*")))
		require.NoError(t, err)
		_, err = next.set(next.key).Decrypt(t.Context(), bytes.NewReader(last))
		require.NoError(t, err, "the next upload uses the new key")

		time.Sleep(3 * time.Minute)
		c.keys = file.set(next.key)
		c.requireRunning()
	})
}

func TestLeaderWithoutMatchingKeyChangesNothingAndCatchesUp(t *testing.T) {
	for want, mistake := range map[string]func(*backedUpCluster, keyFile){
		"the key is wrong":     func(c *backedUpCluster, f keyFile) { f.set(newKeyFile(c.t).key) },
		"key file: open":       func(c *backedUpCluster, f keyFile) { require.NoError(c.t, os.Remove(f.path)) },
		"no key was specified": func(c *backedUpCluster, _ keyFile) { c.restart(func(s *schedule.Config) { s.Keys = nil }) },
	} {
		bubble.Test(t, func(t *testing.T) {
			c, file := startEncrypted(t)
			files := c.allFiles()
			mistake(c, file)
			c.write(1, 3*time.Minute)
			assert.Regexp(t, "is behind: .*"+want, c.warnings())
			c.failsToList.Store(true)
			_, err := c.Leader().Member().SaveSnapshot(t.Context(), false /* beforeRestore */)
			assert.Error(t, err)
			c.failsToList.Store(false)
			assert.Equal(t, files, c.allFiles())

			file.set(file.key)
			c.restart(file.use)
			c.requireRunning()
		})
	}
}

func TestLogFileWithDamagedHeaderIsKeptAndUploadedAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, file := startEncrypted(t)
		c.writeEntries(1)
		last := slices.Max(c.files("log-*/*"))
		contents, err := os.ReadFile(last)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(last, bytes.Replace(contents, []byte("X25519"), []byte("X25518"), 1), 0o600))
		c.restart(file.use)
		c.requireRunning()
		assert.FileExists(t, last)
	})
}

func TestCloneThatCannotDecryptNewerFilesStops(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		original, file := startEncrypted(t)
		clone := original.clone(time.Second)
		cloneFile := newKeyFile(t)
		cloneFile.set(file.key)
		file.set(newKeyFile(t).key, file.key)
		original.writeEntries(50)
		clone.restart(cloneFile.use)
		assert.True(t, clone.Leader().Stats().BackupStopped)
	})
}

// startWithKeys starts three members that encrypt a bucket with the same key. Each has its own key file.
func startWithKeys(t *testing.T, interval time.Duration) (c *backedUpCluster, files map[*clustertest.Node]keyFile, key string) {
	c = newBackedUp(t, 3, interval, t.TempDir())
	key = newKeyFile(t).key
	files = map[*clustertest.Node]keyFile{}
	for _, n := range c.Nodes {
		files[n] = newKeyFile(t)
		c.keys = files[n].set(key)
		files[n].use(&n.Config.Schedule)
	}
	c.Start()
	time.Sleep(2*logInterval + time.Millisecond)
	return c, files, key
}

// restartFollower restarts a member that is not the leader, with another configuration.
func (c *backedUpCluster) restartFollower(change func(*schedule.Config)) *clustertest.Node {
	leader := c.Leader()
	n := c.Nodes[slices.IndexFunc(c.Nodes, func(n *clustertest.Node) bool { return n != leader })]
	n.Stop()
	change(&n.Config.Schedule)
	n.Start()
	time.Sleep(10 * time.Second)
	return n
}

func TestLeaderWithoutKeyWritesNothingWhateverLocationHolds(t *testing.T) {
	for _, isDir := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			c, _, _ := startWithKeys(t, time.Minute)
			if isDir {
				c.restart(func(s *schedule.Config) { s.Dir = c.dir })
			}
			keyless := c.restartFollower(func(s *schedule.Config) { s.Keys = nil })
			require.NoError(t, c.Leader().Member().TransferLeadership(keyless.Member().ID()))
			time.Sleep(2 * logInterval)
			for _, path := range c.files("*") {
				require.NoError(t, os.RemoveAll(path))
			}
			c.write(1, 3*time.Minute)
			require.Equal(t, keyless, c.Leader())
			assert.Regexp(t, "is behind: member .* encrypts the backup", c.warnings())
			_, err := keyless.Member().SaveSnapshot(t.Context(), false /* beforeRestore */)
			assert.ErrorIs(t, err, node.ErrSnapshotKeys)
			assert.Empty(t, c.allFiles())
		})
	}
}

func TestKeyForAnotherBucketDoesNotPauseBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		c.restart(func(s *schedule.Config) {
			s.Dir = ""
			s.Location = "s3://bucket/prod"
		})
		c.restartFollower(func(s *schedule.Config) { // the first step of turning encryption on
			newKeyFile(t).use(s)
			s.Location = "s3://bucket/prod-encrypted"
		})
		c.requireRunning()
	})
}

// causes returns the causes in the leader's health report, or nil if the cluster is healthy.
func (c *backedUpCluster) causes() []string {
	if report := c.Leader().Health(); report.State != health.Healthy {
		return report.Causes
	}
	return nil
}

// requireHealthy checks the health once per second, while a client writes.
func (c *backedUpCluster) requireHealthy(d time.Duration) {
	c.t.Helper()
	for range d / time.Second {
		c.write(1, time.Second)
		require.Empty(c.t, c.causes())
	}
}

func TestFollowerThatCannotContinueBackupIsReported(t *testing.T) {
	for name, tt := range map[string]struct {
		faults func(*backedUpCluster) *atomic.Bool
		want   string
	}{
		"no credentials": {faults: func(f *backedUpCluster) *atomic.Bool { return &f.fails }, want: "injected failure"},
		"no listing":     {faults: func(f *backedUpCluster) *atomic.Bool { return &f.failsToList }, want: "injected failure"},
		"no reading":     {faults: func(f *backedUpCluster) *atomic.Bool { return &f.deniesReads }, want: "permission denied"},
		"no response":    {faults: func(f *backedUpCluster) *atomic.Bool { return &f.listsNever }, want: "has not responded"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c, _, _ := startWithKeys(t, time.Hour)
				own := newBackedUp(t, 1, time.Hour, c.dir) // never started; it provides separate faults
				tt.faults(own).Store(true)
				follower := c.restartFollower(func(s *schedule.Config) { s.Open = own.Nodes[0].Config.Schedule.Open })
				time.Sleep(30 * time.Second)
				require.Len(t, c.causes(), 1)
				assert.Regexp(t, "^member "+follower.Config.Name+" [^,]*: cannot read .* cannot continue the backup .*"+tt.want, c.causes()[0])
				assert.NoError(t, follower.CheckReady())
				assert.True(t, follower.Member().FreshHealth().Confirmed)
				c.requireRunning()

				tt.faults(own).Store(false)
				time.Sleep(45 * time.Second)
				assert.Empty(t, c.causes())
			})
		})
	}
}

func TestFollowerWithWrongKeyIsReported(t *testing.T) {
	for name, mistake := range map[string]func(c *backedUpCluster, own keyFile, others []keyFile, key string){
		"another key": func(c *backedUpCluster, own keyFile, _ []keyFile, _ string) { own.set(newKeyFile(c.t).key) },
		"no key file": func(c *backedUpCluster, own keyFile, _ []keyFile, _ string) {
			require.NoError(c.t, os.Remove(own.path))
		},
		"missed by a rotation": func(c *backedUpCluster, _ keyFile, others []keyFile, key string) {
			next := newKeyFile(c.t).key
			for _, file := range others {
				c.keys = file.set(next, key)
			}
			c.writeEntries(1)
			c.write(1, 5*time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c, files, key := startWithKeys(t, 5*time.Minute)
				follower := c.restartFollower(func(*schedule.Config) {})
				own := files[follower]
				delete(files, follower)
				mistake(c, own, slices.Collect(maps.Values(files)), key)
				time.Sleep(30 * time.Second)
				require.Len(t, c.causes(), 1)
				assert.Regexp(t, "^member "+follower.Config.Name+" [^,]*: cannot continue the backup", c.causes()[0])
				assert.Contains(t, c.causes()[0], own.path)
				for _, listed := range follower.Member().ListSaved(t.Context(), replay.Target{}).Members {
					assert.Equal(t, listed.Name == follower.Config.Name, listed.WrongKeys, listed.Name)
				}
				before := c.causes()
				c.requireRunning()
				time.Sleep(15 * time.Second)
				assert.Equal(t, before, c.causes(), "new files do not change the warning")

				correct, err := os.ReadFile(files[c.Leader()].path)
				require.NoError(t, err)
				own.set(string(correct))
				time.Sleep(15 * time.Second)
				assert.Empty(t, c.causes())
			})
		})
	}
}

func TestAccessCheckNeitherStopsBackupNorReplacesLeadersCheck(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		original := startBackedUp(t, 3, time.Hour)
		clone := original.clone(time.Hour)
		original.writeEntries(50)
		original.takeSnapshot()
		original.fails.Store(true)

		// The clone's leader cannot reach the location, so only the access checks see that it is ahead.
		var blocked atomic.Pointer[clustertest.Node]
		for _, n := range clone.Nodes {
			open := n.Config.Schedule.Open
			n.Config.Schedule.LogInterval = 0
			n.Config.Schedule.Open = func(ctx context.Context, writer string) (backup.Storage, error) {
				if first := blocked.Load(); first == nil || first == n {
					return nil, errors.New("injected failure")
				}
				return open(ctx, writer)
			}
		}
		clone.Start()
		blocked.Store(clone.Leader())
		time.Sleep(time.Minute)
		follower := clone.restartFollower(func(*schedule.Config) {})
		require.Empty(t, follower.Warnings())
		require.False(t, follower.Stats().BackupStopped)

		require.NoError(t, clone.Leader().Member().TransferLeadership(follower.Member().ID()))
		time.Sleep(5 * time.Second)
		assert.True(t, follower.Stats().BackupStopped)
	})
}

func TestOutageOfLocationIsOneProblem(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newBackedUp(t, 3, time.Hour, t.TempDir())
		for _, n := range c.Nodes {
			open := n.Config.Schedule.Open
			n.Config.Schedule.Open = func(ctx context.Context, writer string) (backup.Storage, error) {
				storage, err := open(ctx, writer)
				if err != nil {
					return nil, fmt.Errorf("from %s: %w", n.Config.Name, err) // like the source address in a network error
				}
				return storage, nil
			}
		}
		c.Start()
		c.requireHealthy(10 * time.Second)
		c.fails.Store(true)
		c.restart(func(*schedule.Config) {})
		for range 60 {
			require.Len(t, c.causes(), 1)
			for _, n := range c.Nodes {
				require.Contains(t, c.causes()[0], "member "+n.Config.Name)
			}
			c.write(1, time.Second)
		}
		assert.Contains(t, c.causes()[0], "is behind")
		c.fails.Store(false)
		time.Sleep(15 * time.Second)
		assert.Empty(t, c.causes())
	})
}

func TestAccessCheckRaisesNoFalseAlarm(t *testing.T) {
	const interval = 5 * time.Second
	for name, run := range map[string]func(*testing.T){
		"rotation": func(t *testing.T) {
			c, files, old := startWithKeys(t, interval)
			next := newKeyFile(t).key
			for _, step := range [][]string{{old, next}, {next, old}, {next}} {
				for _, n := range c.Nodes {
					files[n].set(step...)
					c.requireHealthy(2 * interval)
				}
				c.requireHealthy(3 * interval) // the files of the old key expire
			}
		},
		"key file that is being copied": func(t *testing.T) {
			c, files, key := startWithKeys(t, time.Hour)
			for _, file := range files {
				require.NoError(t, os.Truncate(file.path, 0))
			}
			c.requireHealthy(9 * time.Second)
			for _, file := range files {
				file.set(key)
			}
			c.requireHealthy(30 * time.Second)
		},
		"empty bucket": func(t *testing.T) {
			c := newBackedUp(t, 3, time.Hour, t.TempDir())
			c.rejectsUploads.Store(true)
			c.restart(newKeyFile(t).use)
			for _, n := range c.Nodes {
				assert.NotContains(t, fmt.Sprint(n.Warnings()), "cannot continue")
			}
		},
		"pruning after a listing": func(t *testing.T) {
			c, _, _ := startWithKeys(t, interval)
			c.restartFollower(func(s *schedule.Config) {
				open := s.Open
				s.Open = func(ctx context.Context, writer string) (backup.Storage, error) {
					storage, err := open(ctx, writer)
					return slowReader{Storage: storage, delay: 4 * interval}, err
				}
			})
			c.requireHealthy(5 * time.Minute)
		},
		"unshared directories": func(t *testing.T) {
			c := newBackedUp(t, 3, interval, t.TempDir())
			key := newKeyFile(t)
			for _, n := range c.Nodes {
				dir := filepath.Join(c.dir, n.Config.Name)
				key.use(&n.Config.Schedule)
				n.Config.Schedule.Dir = dir
				n.Config.Schedule.Open = func(_ context.Context, writer string) (backup.Storage, error) {
					if writer != "" {
						assert.NoError(t, os.MkdirAll(dir, 0o700))
					}
					return backup.OpenDirectory(dir, writer)
				}
			}
			c.Start()
			c.requireHealthy(4 * interval)
			assert.Len(t, c.files("*"), 1, "a check creates no directory")
			follower := c.restartFollower(func(*schedule.Config) {})
			require.NoError(t, c.Leader().Member().TransferLeadership(follower.Member().ID()))
			time.Sleep(interval)
			c.requireHealthy(4 * interval)
		},
	} {
		t.Run(name, func(t *testing.T) { bubble.Test(t, run) })
	}
}

// slowReader opens each file after a delay.
type slowReader struct {
	backup.Storage
	delay time.Duration
}

func (s slowReader) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	select {
	case <-time.After(s.delay):
	case <-ctx.Done():
	}
	return s.Storage.Open(ctx, name)
}

func TestSnapshotOfFollowerLeavesNoGapInListing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		follower := c.restartFollower(func(*schedule.Config) {}).Member()
		c.rejectsUploads.Store(true)
		c.write(1, 2*logInterval)
		c.rejectsUploads.Store(false)
		_, err := follower.SaveSnapshot(t.Context(), false /* beforeRestore */)
		require.NoError(t, err)
		listed := follower.ListSaved(t.Context(), replay.Target{}).Lineages[0]
		require.Len(t, listed.Ranges, 2)
		assert.True(t, listed.Ranges[0].AwaitsLog)
		assert.Empty(t, listed.Gaps)
		c.requireRunning()
	})
}

func TestListingShowsGapIfLogIsOff(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 1, time.Hour)
		c.restart(func(s *schedule.Config) { s.LogInterval = 0 })
		c.writeEntries(1)
		c.takeSnapshot()
		assert.Len(t, c.Leader().Member().ListSaved(t.Context(), replay.Target{}).Lineages[0].Gaps, 1)
	})
}

func TestListingFailsOnlyIfItShowsNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		inBucket, empty, unreadable, want bool
	}{
		"a bucket":               {inBucket: true},
		"an empty bucket":        {inBucket: true, empty: true},
		"an unreadable bucket":   {inBucket: true, unreadable: true, want: true},
		"directories":            {},
		"empty directories":      {empty: true, want: true},
		"unreadable directories": {unreadable: true, want: true},
	} {
		bubble.Test(t, func(t *testing.T) {
			c := newBackedUp(t, 3, time.Hour, t.TempDir())
			c.rejectsUploads.Store(tt.empty)
			c.restart(func(s *schedule.Config) {
				if tt.inBucket {
					s.Dir = ""
				}
			})
			c.Nodes[2].Stop()
			c.failsToList.Store(tt.unreadable)
			saved := c.Nodes[0].Member().ListSaved(t.Context(), replay.Target{})
			assert.NotEmpty(t, saved.Failures, name)
			assert.Equal(t, tt.want, saved.Failed, name)
		})
	}
}
