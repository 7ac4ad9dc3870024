package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/wal"
	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// recoverFrom recovers a single-member cluster from member i's directory.
func recoverFrom(t *testing.T, c *fixture, i int) *Recovery {
	t.Helper()
	r, err := OpenRecovery(context.Background(), c.data(i), c.memory.Host("shell"), os.Stderr)
	require.NoError(t, err)
	require.NoError(t, r.Run())
	require.NoError(t, r.Close())
	return r
}

// requireKeys reads acknowledged keys with a quorum.
func requireKeys(t *testing.T, m *running, keys ...string) {
	t.Helper()
	eventually(t, "ready", func() bool { return m.Replica().Status().Ready })
	v, err := m.Replica().Linearizable(context.Background())
	require.NoError(t, err)
	for _, key := range keys {
		_, failure := v.Get(key)
		require.Nil(t, failure, key)
	}
}

// populate starts the three static members, writes some keys, and stops the members.
func (c *fixture) populate(tune func(*Config)) (keys []string) {
	t := c.t
	var members []*running
	for i := 1; i <= 3; i++ {
		cfg := c.staticConfig(i)
		tune(&cfg)
		members = append(members, start(t, cfg))
	}
	waitPublished(t, members[0], "n1", "n2", "n3")
	for i := range 20 {
		keys = append(keys, fmt.Sprintf("/k%d", i))
		put(t, members[0].Member, keys[i], "acknowledged")
	}
	for _, m := range members { // a write needs only two disks, and the tests may recover any of the three
		eventually(t, "the last key", func() bool {
			_, failure := m.Replica().Applied().Get(keys[len(keys)-1])
			return failure == nil
		})
	}
	for _, m := range members {
		m.closeOnce(t)
	}
	return keys
}

// Two of three disks are lost. The recovered third member keeps its IDs, flags and all acknowledged writes. Members
// with an old or empty disk are rejected, even if they form a majority of the old cluster.
func TestRecoveryFromQuorumLossKeepsWrites(t *testing.T) {
	for name, tune := range map[string]func(*Config){
		"from the log": func(*Config) {},
		"and a snapshot": func(cfg *Config) {
			cfg.Replica.SnapshotEntries = 10
			cfg.Replica.SnapshotCheck = time.Millisecond
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				keys := c.populate(tune)
				before, err := readIdentity(c.data(1))
				require.NoError(t, err)
				found := recoverFrom(t, c, 1)
				require.Equal(t, len(keys), found.Keys)
				require.Equal(t, "n1", found.Member.Name)
				require.Len(t, found.Others, 2)
				require.LessOrEqual(t, found.Committed, found.Last)

				first := c.startStatic(1)
				requireKeys(t, first, keys...)
				require.Equal(t, before.Member, first.ID())
				require.Equal(t, before.Cluster, first.Replica().Status().ClusterID)
				require.NotEqual(t, before.Lineage, first.identity.Get().Lineage)
				require.Greater(t, put(t, first.Member, "/new", "1").Event.Index, found.Index+1e8)

				empty := c.staticConfig(3)
				empty.DataDir = filepath.Join(c.dir, "empty")
				empty.BootstrapTimeout = 50 * time.Millisecond
				err = startError(t, empty)
				require.ErrorIs(t, err, replica.ErrRemoved)
				require.ErrorContains(t, err, "--initial-cluster-state existing")

				start(t, c.mayStop(c.staticConfig(2)))
				start(t, c.mayStop(c.staticConfig(3)))
				c.awaitSuperseded()
				c.awaitSuperseded()
				requireKeys(t, first, append(keys, "/new")...)
				members, _, _ := first.Replica().Cluster()
				require.Len(t, members, 1)

				first.closeOnce(t)
				requireKeys(t, c.startStatic(1), append(keys, "/new")...)
			})
		})
	}
}

// A log that ends with the member's own removal is recovered under a new member ID.
func TestRemovedMemberIsRecoveredWithNewID(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		keys := c.populate(func(*Config) {})
		before, err := readIdentity(c.data(1))
		require.NoError(t, err)
		remove, err := kernel.AppendCommand(nil, &kernel.RemoveMember{ID: before.Member})
		require.NoError(t, err)
		log, err := wal.Open(filepath.Join(c.data(1), memberDir, logDir), wal.Options{})
		require.NoError(t, err)
		last, err := log.LastIndex()
		require.NoError(t, err)
		var entry raft.Log
		require.NoError(t, log.GetLog(last, &entry))
		require.NoError(t, log.StoreLog(&raft.Log{
			Index: last + 1,
			Term:  entry.Term,
			Data:  kernel.AppendBatch(nil, kernel.ClockSession{Term: entry.Term}, 0, 0, [][]byte{remove}),
		}))
		require.NoError(t, log.Close())

		require.True(t, recoverFrom(t, c, 1).Left)
		m := c.startStatic(1)
		requireKeys(t, m, keys...)
		require.NotEqual(t, before.Member, m.ID())
		members, _, _ := m.Replica().Cluster()
		require.Len(t, members, 1)
		require.Equal(t, m.ID(), members[0].ID)
	})
}

// A recovery is interrupted at each step. The member then either starts as before, or reports that the recovery must be
// repeated. No data is lost.
func TestInterruptedRecoveryLosesNoData(t *testing.T) {
	t.Run("crash", func(t *testing.T) { testInterruptedRecovery(t, func(op, step int) bool { return op >= step }) })
	// After a crash, the next operation fails too, which would hide an ignored error.
	t.Run("transient error", func(t *testing.T) { testInterruptedRecovery(t, func(op, step int) bool { return op == step }) })
}

// testInterruptedRecovery runs one recovery per step. fails selects the disk operations that fail, numbered from 0.
func testInterruptedRecovery(t *testing.T, fails func(op, step int) bool) {
	runTest(t, func(t *testing.T, c *fixture) {
		keys := c.populate(func(*Config) {})
		before, err := readIdentity(c.data(1))
		require.NoError(t, err)
		saved := filepath.Join(c.dir, "saved")
		require.NoError(t, os.CopyFS(saved, os.DirFS(c.data(1))))
		do := durable.Do
		t.Cleanup(func() { durable.Do = do })
		planted := errors.New("injected disk error")
		repeated := 0
		for step, done := 0, false; !done; step++ {
			require.NoError(t, os.RemoveAll(c.data(1)))
			require.NoError(t, os.CopyFS(c.data(1), os.DirFS(saved)))
			r, err := OpenRecovery(context.Background(), c.data(1), c.memory.Host("shell"), io.Discard)
			require.NoError(t, err)
			count := 0
			durable.Do = func(op, path string, f func() error) error {
				count++
				if fails(count-1, step) {
					return planted
				}
				return do(op, path, f)
			}
			err = r.Run()
			durable.Do = do
			require.NoError(t, r.Close())
			done = count <= step
			require.Equal(t, done, err == nil, "step %d: %v", step, err)
			if err != nil {
				require.ErrorIs(t, err, planted)
				id, err := readIdentity(c.data(1))
				require.NoError(t, err)
				if id.Recovering {
					require.ErrorIs(t, startError(t, c.staticConfig(1)), ErrRecovering)
					repeated++
				}
				if id.Recovering || id.Lineage == before.Lineage { // otherwise only the last sync is missing
					recoverFrom(t, c, 1)
				}
			}
			m := c.startStatic(1)
			requireKeys(t, m, keys...)
			m.closeOnce(t)
		}
		require.Greater(t, repeated, 3, "before the snapshot is written, and after it")
	})
}

// An impossible or unnecessary recovery is rejected with advice, and leaves the directory unchanged.
func TestImpossibleOrNeedlessRecoveryIsRejected(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.populate(func(*Config) {})
		rejected := func(dir string, cause error, advice string) {
			t.Helper()
			before := files(t, dir)
			_, err := OpenRecovery(context.Background(), dir, c.memory.Host("shell"), io.Discard)
			require.ErrorIs(t, err, cause)
			require.ErrorContains(t, err, advice)
			require.NotContains(t, err.Error(), "\n")
			require.Equal(t, before, files(t, dir))
		}
		rejected(t.TempDir(), ErrNoData, "set --data-dir to the data directory of an existing member")

		second := c.startStatic(2)
		rejected(c.data(2), datadir.ErrInUse, "stop that process")
		rejected(c.data(1), ErrMajority, "start this member normally")
		second.closeOnce(t)

		fresh := newFixture(t)
		m := fresh.startStatic(1)
		eventually(t, "a log", func() bool { return m.identity.Get().LogCreated })
		m.closeOnce(t)
		rejected(fresh.data(1), ErrNoData, "recover a different member")

		recoverFrom(t, c, 1)
		first := c.startStatic(1)
		rejected(c.data(2), ErrOtherCluster, "stop that cluster first")
		first.closeOnce(t)
		rejected(c.data(1), ErrAlone, "holdfast agent --data-dir "+c.data(1))

		id, err := readIdentity(c.data(3))
		require.NoError(t, err)
		id.Member = 7
		require.NoError(t, datadir.SaveIdentity(c.data(3), id))
		rejected(c.data(3), ErrNotMember, "recover a different member")
		require.NoError(t, os.WriteFile(filepath.Join(c.data(3), memberDir, logDir, "header"), []byte("?"), 0o600))
		rejected(c.data(3), wal.ErrCorrupt, "recover a different member if possible")
	})
}

func TestRecoveryIsRejectedOnlyIfQuorumIsPossible(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		const self, running, otherCluster, down, alsoDown = 1, 2, 3, 4, 5
		id := datadir.Identity{Member: self, Cluster: 7, Lineage: kernel.Lineage{1}}
		fakePeer(c, "n2", clusterInfoMethod, replica.ClusterInfo{ClusterID: 7, Lineage: id.Lineage, Freshness: replica.Behind})
		other := replica.ClusterInfo{ClusterID: 8, Lineage: kernel.Lineage{2}, Freshness: replica.Behind}
		fakePeer(c, "n3", clusterInfoMethod, other)
		for _, row := range []struct {
			voters []uint64
			left   bool
			want   error
		}{
			{voters: []uint64{self, running, down}, want: ErrMajority},
			{voters: []uint64{self, running, down, alsoDown}},
			{voters: []uint64{self, otherCluster, down}},
			{voters: []uint64{down}},
			{voters: []uint64{running}, want: ErrMajority},
			{voters: []uint64{running, down, alsoDown}},
			{voters: []uint64{running, down, alsoDown}, left: true, want: ErrMajority},
			{voters: []uint64{self}, left: true},
		} {
			r := &Recovery{Left: row.left, id: id, member: &replica.StoppedMember{}, options: recoveryOptions{acceptAlone: true}}
			for _, voter := range row.voters {
				r.member.Voters = append(r.member.Voters, members.Peer{ID: voter, Addr: fmt.Sprintf("n%d:2380", voter)})
			}
			r.member.Servers = r.member.Voters
			require.ErrorIs(t, r.checkNeeded(t.Context(), c.memory.Host("shell")), row.want, "%+v", row)
			require.False(t, r.alone, "%+v", row)
		}
	})
}
