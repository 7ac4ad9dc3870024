package node_test

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/schedule"
	"holdfast/node/bootstrap"
	"holdfast/node/gossip"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func (c *backedUpCluster) stopAll() {
	for _, n := range c.Nodes {
		n.Abort()
	}
}

func (c *backedUpCluster) anyFollower() *clustertest.Node {
	if c.Nodes[0] == c.Leader() {
		return c.Nodes[1]
	}
	return c.Nodes[0]
}

// loseWithStaleSurvivor stops a follower, calls missed, and stops the others once they have uploaded their log.
func (c *backedUpCluster) loseWithStaleSurvivor(missed func()) *clustertest.Node {
	c.write(1, 2*logInterval)
	survivor := c.anyFollower()
	survivor.Stop()
	missed()
	time.Sleep(2 * logInterval)
	c.stopAll()
	return survivor
}

// location returns the cluster's backup, with its injected faults.
func (c *backedUpCluster) location() node.BackupLocation {
	return node.BackupLocation{Name: c.dir, Open: func(ctx context.Context) (backup.Storage, error) {
		return c.Nodes[0].Config.Schedule.Open(ctx, "")
	}}
}

func openRecovery(t *testing.T, dir string) *node.Recovery {
	r, err := node.OpenRecovery(t.Context(), dir, transporttest.NewMemory().Host("shell"), io.Discard)
	require.NoError(t, err)
	return r
}

func checkBackup(t *testing.T, n *clustertest.Node, location node.BackupLocation) error {
	r := openRecovery(t, n.Config.DataDir)
	defer r.Close()
	return r.CheckBackup(t.Context(), location)
}

// memberFiles returns the contents of a member's log, snapshots and identity.
func memberFiles(t *testing.T, n *clustertest.Node) map[string]string {
	files := map[string]string{}
	require.NoError(t, filepath.WalkDir(node.RaftDir(n.Config.DataDir), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	}))
	return files
}

func TestRecoveryDetectsWritesInBackup(t *testing.T) {
	for name, missed := range map[string]func(*backedUpCluster){
		"key": func(c *backedUpCluster) { c.write(1, 0) },
		"lease, which has no revision": func(c *backedUpCluster) {
			_, _, err := c.Leader().Member().V3(node.Embedder()).Grant(c.t.Context(), 0, 3600)
			require.NoError(c.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startBackedUp(t, 3, time.Hour)
				leader := c.Leader()
				survivor := c.loseWithStaleSurvivor(func() { missed(c) })
				for _, deniesReads := range []bool{false, true} { // without the key, only the names are readable
					c.deniesReads.Store(deniesReads)
					err := checkBackup(t, survivor, c.location())
					assert.ErrorIs(t, err, node.ErrBehindBackup)
					assert.ErrorContains(t, err, "holdfast snapshot save --from ")
					assert.NoError(t, checkBackup(t, leader, c.location()))
				}
			})
		})
	}
}

func TestRecoveryDetectsNewerSnapshotIfLogCannotBeListed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		leader := c.Leader()
		survivor := c.loseWithStaleSurvivor(func() {
			c.write(1, 0)
			c.takeSnapshot()
		})
		c.listsLogSlowly.Store(true)
		assert.ErrorIs(t, checkBackup(t, survivor, c.location()), node.ErrBehindBackup)
		assert.ErrorIs(t, checkBackup(t, leader, c.location()), node.ErrBackupNotChecked)
		time.Sleep(time.Minute) // until the abandoned listings have ended
	})
}

func TestRecoveryAcceptsSurvivorThatIsAheadOfBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		c.write(1, 2*logInterval)
		c.rejectsUploads.Store(true)
		c.write(1, time.Second)
		c.stopAll()
		for _, n := range c.Nodes {
			assert.NoError(t, checkBackup(t, n, c.location()))
		}
	})
}

// This happens whenever an operator stops the members one at a time.
func TestRecoveryAcceptsSurvivorThatMissedOnlyElection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		c.write(1, 2*logInterval)
		survivor := c.Leader()
		survivor.Abort()
		time.Sleep(time.Minute)
		c.stopAll()
		assert.NoError(t, checkBackup(t, survivor, c.location()))

		c.deniesReads.Store(true)
		assert.ErrorIs(t, checkBackup(t, survivor, c.location()), node.ErrBehindBackup, "the later entries could be writes")
	})
}

func TestRecoveryDetectsIsolatedLeaderWithLongerLog(t *testing.T) {
	for _, onlySnapshots := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			c := startBackedUp(t, 3, time.Minute)
			c.write(1, 2*logInterval)
			isolated := c.Leader()
			v3 := isolated.Member().V3(node.Embedder())
			c.Isolate(isolated)
			for range 20 {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
				_, err := v3.Do(ctx, &mvcc.Put{Key: "k", Value: "never committed"}, false /* serializable */)
				cancel()
				require.Error(t, err)
			}
			isolated.Abort()
			time.Sleep(10 * time.Second)
			c.write(1, time.Minute)
			c.stopAll()
			if onlySnapshots {
				require.NoError(t, os.RemoveAll(c.files("log-*")[0]))
			}

			storage, err := c.location().Open(t.Context())
			require.NoError(t, err)
			defer storage.Close()
			catalog, err := replay.List(t.Context(), storage)
			require.NoError(t, err)
			r := openRecovery(t, isolated.Config.DataDir)
			defer r.Close()
			require.Greater(t, r.Last, catalog[0].End().Index)
			assert.ErrorIs(t, r.CheckBackup(t.Context(), c.location()), node.ErrBehindBackup)
		})
	}
}

func TestRecoveryReportsBackupThatItCannotCheck(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		survivor := c.loseWithStaleSurvivor(func() { c.write(1, 0) })
		other := startBackedUp(t, 1, time.Hour)
		other.writeEntries(50)
		other.stopAll()
		directory := func(dir string) node.BackupLocation {
			return node.BackupLocation{Name: dir, Open: func(context.Context) (backup.Storage, error) { return backup.OpenDirectory(dir, "") }}
		}
		hung := node.BackupLocation{Name: "hung", Open: func(context.Context) (backup.Storage, error) {
			<-t.Context().Done() // like a system call, it ignores its context
			return nil, assert.AnError
		}}
		c.failsToList.Store(true)
		for name, location := range map[string]node.BackupLocation{
			"none": {}, "empty": directory(t.TempDir()), "missing": directory(filepath.Join(t.TempDir(), "missing")),
			"denied": c.location(), "hung": hung, "another lineage": other.location(),
		} {
			assert.ErrorIs(t, checkBackup(t, survivor, location), node.ErrBackupNotChecked, name)
		}

		r := openRecovery(t, survivor.Config.DataDir)
		defer r.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.NotErrorIs(t, r.CheckBackup(ctx, hung), node.ErrBackupNotChecked, "an interrupt must not let the recovery proceed")
	})
}

func TestRecoveryDetectsThatAnotherMemberWasRecovered(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		c.write(1, 2*logInterval)
		c.stopAll()
		_, err := node.SetAside(c.Nodes[1].Config.DataDir)
		require.NoError(t, err)
		require.NoError(t, checkBackup(t, c.Nodes[1], c.location()))

		c.Nodes[0].Config.ForceNewCluster = true
		c.Nodes[0].Start()
		time.Sleep(time.Minute)
		later := replay.LineageName(c.Nodes[0].Member().Applied().Lineage)
		c.stopAll()
		assert.ErrorIs(t, checkBackup(t, c.Nodes[1], c.location()), node.ErrBehindBackup)
		err = checkBackup(t, c.Nodes[2], c.location())
		assert.ErrorIs(t, err, node.ErrBackupNotChecked, "the later lineage may be unrelated")
		assert.ErrorContains(t, err, "has the later lineage "+later)
	})
}

func TestForceNewClusterChangesNothingBehindEncryptedBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		key, err := replay.GenerateKey()
		require.NoError(t, err)
		c := newBackedUp(t, 3, time.Hour, t.TempDir())
		for _, n := range c.Nodes {
			n.Config.Schedule.Keys = func() (replay.Keys, error) { return replay.ParseKeys(key) }
		}
		c.Start()
		survivor := c.loseWithStaleSurvivor(func() { c.write(1, 0) })
		before := memberFiles(t, survivor)
		survivor.Config.ForceNewCluster = true
		for range 2 { // a supervisor's restart does not insist
			err := survivor.TryStart()
			require.ErrorIs(t, err, node.ErrBehindBackup)
			require.ErrorContains(t, err, "holdfast recover --ignore-backup")
		}
		require.Equal(t, before, memberFiles(t, survivor))

		r := openRecovery(t, survivor.Config.DataDir)
		require.NoError(t, r.Run())
		require.NoError(t, r.Close())
		for range 2 { // the flag remains, and so does the old lineage in the backup
			survivor.Start()
			c.write(1, 2*logInterval)
			survivor.Stop()
		}
	})
}

func TestBootstrapRecoversOnlyMemberThatIsNotBehindBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startBackedUp(t, 3, time.Hour)
		current := c.Leader().Config.DataDir
		n := c.loseWithStaleSurvivor(func() { c.write(1, 0) })
		stale := n.Config
		before := memberFiles(t, n)

		n.Config.DataDir = t.TempDir()
		n.Config.Initial = nil
		n.Config.Mode = node.ModeServer
		n.Config.StartGossip = func(c node.GossipConfig) (node.Gossip, error) {
			return gossip.Start(c, gossip.Options{RequireTLS: true}) // the test's network has no UDP
		}
		require.NoError(t, n.TryStart())
		recoverFrom := func(dir string) bootstrap.Status {
			require.NoError(t, n.Bootstrap().Start(bootstrap.RecoverCluster, func() (*bootstrap.Request, []bootstrap.Warning, *bootstrap.Problem) {
				return &bootstrap.Request{RecoveryFilename: dir}, nil, nil
			}))
			time.Sleep(time.Minute)
			return n.Bootstrap().Status()
		}
		status := recoverFrom(stale.DataDir)
		require.Equal(t, bootstrap.PathFailed, status.Code, status)
		require.Contains(t, status.Details["reason"], node.ErrBehindBackup.Error())
		require.Equal(t, before, memberFiles(t, &clustertest.Node{Config: stale}))

		status = recoverFrom(current)
		require.Equal(t, bootstrap.Completed, status.State, status)
	})
}

func TestForceNewClusterProceedsWithoutComparison(t *testing.T) {
	for name, change := range map[string]func(*backedUpCluster, *node.Config){
		"separate copy":  func(_ *backedUpCluster, cfg *node.Config) { cfg.PeerURLs = []string{"http://staging:2380"} },
		"hung location":  func(c *backedUpCluster, _ *node.Config) { c.listsNever.Store(true) },
		"without backup": func(_ *backedUpCluster, cfg *node.Config) { cfg.Schedule = schedule.Config{} },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startBackedUp(t, 3, time.Hour)
				survivor := c.loseWithStaleSurvivor(func() { c.write(1, 0) })
				survivor.Config.ForceNewCluster = true
				change(c, &survivor.Config)
				require.NoError(t, survivor.TryStart())
				c.listsNever.Store(false)
				survivor.WaitReady()
				c.write(1, 2*logInterval)
			})
		})
	}
}
