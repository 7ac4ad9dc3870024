package cluster

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/datadir"

	"github.com/stretchr/testify/require"
)

// Two of three members lose their disks and are re-created with the same flags while the third is down, forming a
// second cluster with the same IDs. The third member keeps its log despite their higher term, and logs the conflict.
// Once an old disk is restored, all acknowledged writes are present.
func TestMemberKeepsLogWhenMajorityIsRecreated(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		members := []*running{nil, c.startStatic(1), c.startStatic(2), c.startStatic(3)}
		for _, m := range members[1:] {
			waitPublished(t, m, "n1", "n2", "n3")
		}
		put(t, members[1].Member, "/a", "acknowledged")
		lineage := members[1].identity.Get().Lineage
		require.NotZero(t, lineage)
		for _, m := range members[1:] {
			m.closeOnce(t)
		}
		survivor, err := readIdentity(c.data(1))
		require.NoError(t, err)
		require.Equal(t, lineage, survivor.Lineage, "known before there is a leader")
		saved := filepath.Join(c.dir, "saved")
		require.NoError(t, os.Rename(c.data(2), saved))
		require.NoError(t, os.RemoveAll(c.data(3)))

		second := c.startStatic(2)
		third := c.startStatic(3)
		waitPublished(t, third, "n2", "n3")
		for range 3 { // each start has a higher term
			second.closeOnce(t)
			third.closeOnce(t)
			second = c.startStatic(2)
			third = c.startStatic(3)
			put(t, third.Member, "/b", "of the new cluster")
		}
		require.NotEqual(t, lineage, second.identity.Get().Lineage)

		logged := &logBuffer{}
		cfg := c.staticConfig(1)
		cfg.Log = logs.New(logs.Options{Output: logged})
		first := start(t, cfg)
		eventually(t, "the survivor refuses them", func() bool {
			return logged.contains("different clusters") && logged.contains("see docs/guides/troubleshooting.md") &&
				logged.contains(lineage.String()) &&
				logged.contains(second.identity.Get().Lineage.String())
		})
		require.False(t, first.Replica().Status().Ready)
		put(t, third.Member, "/c", "they go on without it")

		second.closeOnce(t)
		third.closeOnce(t)
		require.NoError(t, os.RemoveAll(c.data(2)))
		require.NoError(t, os.Rename(saved, c.data(2)))
		second = c.startStatic(2)
		put(t, first.Member, "/d", "after")
		eventually(t, "the second has caught up", func() bool { return second.Replica().Status().Ready })
		v, err := second.Replica().Linearizable(context.Background())
		require.NoError(t, err)
		n, failure := v.Get("/a")
		require.Nil(t, failure)
		require.Equal(t, "acknowledged", n.Value)
		_, failure = v.Get("/b")
		require.NotNil(t, failure)
	})
}

// A member starts from an old copy of its directory, missing entries that the third member also missed. These two must
// not elect a leader, because the first member is running and has those entries.
func TestStaleDataDirectoryCannotWinElection(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		members := []*running{nil, c.startStatic(1), c.startStatic(2), c.startStatic(3)}
		for _, m := range members[1:] {
			waitPublished(t, m, "n1", "n2", "n3")
		}
		members[2].closeOnce(t)
		saved := filepath.Join(c.dir, "saved")
		require.NoError(t, os.CopyFS(saved, os.DirFS(c.data(2))))
		members[2] = c.startStatic(2)
		members[3].closeOnce(t)
		for _, key := range []string{"/a", "/b", "/c"} {
			put(t, members[1].Member, key, "acknowledged")
		}
		members[1].closeOnce(t)
		members[2].closeOnce(t)
		require.NoError(t, os.RemoveAll(c.data(2)))
		require.NoError(t, os.Rename(saved, c.data(2)))

		patient := c.staticConfig(1) // keep this member from campaigning
		patient.Replica.ElectionTimeout = time.Hour
		first := start(t, patient)
		logged := []*logBuffer{2: {}, 3: {}}
		for i := 2; i <= 3; i++ {
			cfg := c.staticConfig(i)
			cfg.Log = logs.New(logs.Options{Output: logged[i]})
			members[i] = start(t, cfg)
		}
		for i := 2; i <= 3; i++ {
			eventually(t, "it does not stand, and says so", func() bool {
				return logged[i].contains("election: not campaigning") &&
					logged[i].contains("start the members that have these entries")
			})
		}
		first.closeOnce(t)
		c.startStatic(1)
		put(t, members[3].Member, "/d", "after")
		v, err := members[3].Replica().Linearizable(context.Background())
		require.NoError(t, err)
		_, failure := v.Get("/c")
		require.Nil(t, failure)
	})
}

// A new member waits while a peer belongs to another cluster, and starts once that peer has been rebuilt too.
func TestNewMemberWaitsForPeerOfOtherCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		alone := c.staticConfig(1)
		alone.Initial = nil
		old := start(t, alone)
		put(t, old.Member, "/a", "1")

		cfg, log := withLog(c.staticConfig(2))
		started := startAsync(t, cfg)
		time.Sleep(time.Minute)
		require.Empty(t, started)
		require.True(t, log.contains("waiting for n1:2380, which belongs to another cluster"))
		require.Empty(t, files(t, filepath.Join(c.data(2), memberDir)))

		old.closeOnce(t)
		require.NoError(t, os.RemoveAll(c.data(1)))
		c.startStatic(1)
		put(t, (<-started).Member, "/b", "2")
	})
}

// If member/id and the log come from different clusters, the member does not start.
func TestMemberStopsIfIdentityAndLogAreFromDifferentClusters(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.staticConfig(1)
		cfg.Initial = nil
		m := start(t, cfg)
		put(t, m.Member, "/a", "1")
		m.closeOnce(t)
		id := m.identity.Get()
		id.Lineage = kernel.Lineage{1}
		require.NoError(t, datadir.SaveIdentity(cfg.DataDir, id))
		require.ErrorContains(t, startError(t, cfg), "contains files from different members")
	})
}
