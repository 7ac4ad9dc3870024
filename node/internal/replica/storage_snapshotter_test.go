package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/members"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// join adds a member that has no data, and waits until it serves clients.
func (c *testCluster) join(p members.Peer) *Replica {
	c.t.Helper()
	urls := []string{"http://" + p.Addr}
	c.propose(c.live[c.leader()], &kernel.AddMember{Member: kernel.Member{ID: p.ID, Name: p.Addr, PeerURLs: urls}})

	i := len(c.peers)
	c.peers = append(c.peers, p)
	c.live = append(c.live, nil)
	c.muxes = append(c.muxes, nil)
	c.start(i)
	c.t.Cleanup(func() { c.stop(i) })
	c.eventually("the new member is ready", c.live[i].Ready)
	return c.live[i]
}

// A new member receives the leader's state instead of a long log, and the leader writes no snapshot for it.
func TestNewMemberReceivesSnapshotInsteadOfLongLog(t *testing.T) {
	const (
		threshold  = 256 << 10
		valueBytes = 4 << 10
		long       = threshold / longLogDivisor / valueBytes
		short      = long / 2
	)
	for name, tt := range map[string]struct {
		hasSnapshot bool
		writes      int
		installed   uint64
	}{
		"short log":                  {writes: short},
		"long log":                   {writes: long, installed: 1},
		"short log after a snapshot": {hasSnapshot: true, writes: short},
		"long log after a snapshot":  {hasSnapshot: true, writes: long, installed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				added := members.Peer{ID: 2, Addr: "n1:2380"}
				c := newCluster(t, 1, func(cfg *Config) {
					cfg.SnapshotBytes = threshold
					cfg.SnapshotCheck = time.Hour
					if cfg.ID == added.ID {
						cfg.Peers = []string{cfg.Voters[0].Addr}
						cfg.Voters = nil
					}
				})
				leader := c.live[0]
				if tt.hasSnapshot {
					require.NoError(t, leader.currentRaft().Snapshot().Error())
				}
				for range tt.writes {
					c.propose(leader, &kernel.V3Write{Op: &mvcc.Put{Key: "k", Value: strings.Repeat("x", valueBytes)}})
				}
				c.put(leader, "/last", "v")
				require.Zero(t, c.compactedThrough(0), "the leader could send the whole log")

				r := c.join(added)
				view, err := r.Linearizable(t.Context())
				require.NoError(t, err)
				assert.Equal(t, "v", value(view, "/last"))
				assert.Equal(t, tt.installed, r.counters.snapshotsInstalled.Load())
				assert.Zero(t, leader.counters.snapshotsTaken.Load())
			})
		})
	}
}

// raft would record the older snapshot as its newest if it finished last.
func TestLocalSnapshotDoesNotFinishAfterInstall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		f := c.live[c.leader()].newFSM()
		synctest.Wait() // the member applies nothing more until time advances
		first, err := f.Snapshot()
		require.NoError(t, err)
		second, err := f.Snapshot()
		require.NoError(t, err)
		store := raft.NewInmemSnapshotStore()
		sink, err := store.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil)
		require.NoError(t, err)
		require.NoError(t, first.Persist(sink))
		_, source, err := store.Open(sink.ID())
		require.NoError(t, err)

		installed := make(chan error, 1)
		go func() { installed <- f.Restore(source) }()
		synctest.Wait()
		require.Empty(t, installed, "the install waits for the snapshot in progress")
		first.Release()
		require.NoError(t, <-installed)

		defer second.Release()
		require.ErrorIs(t, second.Persist(sink), errSnapshotSuperseded)
	})
}

// A restarted member applies its committed entries without a leader. raft continues after them, with their configuration,
// and the member can still send them to a follower.
func TestRestartAppliesCommittedEntriesBeforeRaftStarts(t *testing.T) {
	for _, hasSnapshot := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			lead := c.leader()
			behind, other := (lead+1)%3, (lead+2)%3
			c.put(c.live[lead], "/k", "old")
			c.stop(behind)
			if hasSnapshot {
				require.NoError(t, c.live[lead].currentRaft().Snapshot().Error())
			}
			snapshotIndex := c.live[lead].RaftStats()["last_snapshot_index"]
			c.put(c.live[lead], "/k", "committed")
			c.put(c.live[lead], "/k", "last") // no later entry records its commit
			c.stop(other)
			c.stop(lead)

			c.start(lead)
			r := c.live[lead]
			assert.Equal(t, "committed", value(View{View: r.Applied()}, "/k"))
			assert.False(t, r.Ready())
			assert.Len(t, r.Voters(), 3)
			assert.Equal(t, snapshotIndex, r.RaftStats()["last_snapshot_index"])

			c.start(behind)
			c.eventually("caught up", func() bool { return value(View{View: c.live[behind].Applied()}, "/k") == "last" })
		})
	}
}
