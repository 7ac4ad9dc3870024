package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/require"
)

func put(t *testing.T, m *Member, path, value string) replica.ProposeResult {
	t.Helper()
	c := &kernel.KeyCommand{Op: kernel.OpSet, Path: path, Value: value}
	deadline := time.Now().Add(20 * time.Second)
	for {
		a, err := m.Replica().Propose(context.Background(), guestCaller, c)
		if err == nil {
			return a
		}
		if !errors.Is(err, replica.ErrUnknown) && !errors.Is(err, replica.ErrNoLeader) {
			// Retry after an election; the write is idempotent.
			require.ErrorIs(t, err, replica.ErrNotReady)
		}
		require.True(t, time.Now().Before(deadline), "not ready in time")
		time.Sleep(5 * time.Millisecond)
	}
}

// The first write to a new single member gets index 4, as in etcd. After a restart, all
// acknowledged writes are there.
func TestSingleMemberKeepsWritesAcrossRestart(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := filepath.Join(t.TempDir(), "data")
		m, err := openMember(context.Background(), c.singleConfig("n1", dir))
		require.NoError(t, err)
		require.Equal(t, tree.Index(4), put(t, m, "/a", "1").Event.Index)
		for range 200 {
			put(t, m, "/a", "2")
		}
		require.NoError(t, m.Close())

		m, err = openMember(context.Background(), c.singleConfig("n1", dir))
		require.NoError(t, err)
		a := put(t, m, "/b", "3")
		require.Equal(t, tree.Index(205), a.Event.Index)
		v, err := m.Replica().Linearizable(context.Background())
		require.NoError(t, err)
		n, failure := v.Get("/a")
		require.Nil(t, failure)
		require.Equal(t, "2", n.Value)
		require.NoError(t, m.Close())
	})
}

// A restarted member keeps its ID regardless of its flags, and publishes its new name and addresses.
func TestRestartedMemberKeepsItsID(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := t.TempDir()
		m := start(t, c.singleConfig("n1", dir))
		put(t, m.Member, "/a", "1")
		status := m.Replica().Status()
		m.closeOnce(t)

		cfg := c.singleConfig("n1", dir)
		cfg.Name = "renamed"
		cfg.Token = "another"
		cfg.ClientURLs = []string{"http://127.0.0.1:9999"}
		cfg.Initial = []InitialMember{
			{Name: "renamed", PeerURLs: []string{"http://n1:2380"}},
			{Name: "n2", PeerURLs: []string{"http://n2:2380"}},
		}
		m = start(t, cfg)
		require.Equal(t, status.ID, m.ID())
		require.Equal(t, status.ClusterID, m.Replica().Status().ClusterID)
		put(t, m.Member, "/b", "2")
		eventually(t, "published again", func() bool {
			members, _, _ := m.Replica().Cluster()
			return len(members) == 1 && members[0].ID == status.ID && members[0].Name == "renamed" &&
				members[0].ClientURLs[0] == "http://127.0.0.1:9999"
		})
		m.closeOnce(t)

		cfg.Existing = true
		m = start(t, cfg)
		require.Equal(t, status.ID, m.ID(), "no peer is queried")
		put(t, m.Member, "/c", "3")
	})
}

// While a member replays its log, it passes through a state that already has the name in its flags.
func TestMemberReturnsToEarlierName(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.initial = c.initial[:2]
		for i, name := range []string{"n1", "renamed", "n1"} {
			cfg := c.staticConfig(1)
			cfg.Name = name
			if i == 0 { // only the first name is in a snapshot
				cfg.Replica.SnapshotBytes = 1
				cfg.Replica.SnapshotCheck = 10 * time.Millisecond
			}
			m := start(t, cfg)
			time.Sleep(time.Second) // without a quorum, the member stays at its snapshot
			other := c.startStatic(2)
			put(t, m.Member, "/a", "1")
			eventually(t, "published", func() bool {
				return slices.ContainsFunc(m.Replica().Applied().Members, func(k kernel.Member) bool { return k.Name == name })
			})
			if i == 0 {
				writeUntilSnapshot(t, m)
			}
			m.closeOnce(t)
			other.closeOnce(t)
		}
	})
}

// A new cluster has the default quota before it serves clients.
func TestNewClusterHasDefaultQuota(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.singleConfig("n1", t.TempDir())
		m := start(t, cfg)
		put(t, m.Member, "/a", strings.Repeat("v", 4000-tree.ItemOverheadBytes-len("/a")))
		want := kernel.Usage{Size: 4000, Quota: kernel.DefaultQuotaBytes, Capacity: kernel.MaxQuotaBytes, Memory: kernel.MaxQuotaBytes}
		require.Equal(t, want, m.Replica().Usage())
	})
}

// Three members, started in any order, elect a leader and publish themselves. Then they serve
// clients. Seven commands precede the first write, as in etcd.
func TestThreeMembersStartInAnyOrder(t *testing.T) {
	for _, order := range [][]int{{1, 2, 3}, {3, 2, 1}, {2, 3, 1}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				members := map[int]*running{}
				for n, i := range order {
					if n == 2 {
						// Two members form a quorum. The third is already in the member table, and must be accepted.
						eventually(t, "a leader of two", func() bool {
							return members[order[0]].Replica().Status().LeaderID != 0
						})
						eventually(t, "the third in the table", func() bool {
							known, _, _ := members[order[0]].Replica().Cluster()
							return len(known) == 3
						})
					}
					members[i] = c.startStatic(i)
				}
				for i := 1; i <= 3; i++ {
					waitPublished(t, members[i], "n1", "n2", "n3")
				}
				require.Equal(t, tree.Index(8), put(t, members[1].Member, "/a", "1").Event.Index)
				require.Equal(t, tree.Index(9), put(t, members[2].Member, "/a", "2").Event.Index)
				require.Equal(t, tree.Index(10), put(t, members[3].Member, "/a", "3").Event.Index)
			})
		})
	}
}

// A member can be closed while it waits for a leader.
func TestMemberClosesWhileWaitingForLeader(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		m := c.startStatic(1)
		require.Zero(t, m.Replica().Status().LeaderID)
		m.closeOnce(t)
	})
}
