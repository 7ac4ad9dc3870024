package replica

import (
	"os"
	"path/filepath"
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

// A new member receives a fresh snapshot instead of a long log, but a short log causes no snapshot.
func TestNewMemberReceivesSnapshotInsteadOfLongLog(t *testing.T) {
	const (
		threshold  = 256 << 10
		valueBytes = 4 << 10
		long       = threshold / refreshDivisor / valueBytes
		short      = long / 2
	)
	for name, tt := range map[string]struct {
		hasSnapshot, cannotWrite bool
		writes                   int
		taken, failed, installed uint64
	}{
		"short log":                  {writes: short},
		"long log":                   {writes: long, taken: 1, installed: 1},
		"long log, snapshot fails":   {cannotWrite: true, writes: long, failed: 1},
		"short log after a snapshot": {hasSnapshot: true, writes: short},
		"long log after a snapshot":  {hasSnapshot: true, writes: long, taken: 1, installed: 1},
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
				if tt.cannotWrite {
					require.NoError(t, os.Remove(filepath.Join(leader.cfg.Dir, "snapshots")))
				}
				for range tt.writes {
					c.propose(leader, &kernel.V3Write{Op: &mvcc.Put{Key: "k", Value: strings.Repeat("x", valueBytes)}})
				}
				c.put(leader, "/last", "v")
				require.Zero(t, c.compactedThrough(0), "the leader could send the whole log")

				time.Sleep(time.Minute) // raft reads the first entry for its metrics
				require.Zero(t, leader.counters.snapshotsTaken.Load())

				r := c.join(added)
				view, err := r.Linearizable(t.Context())
				require.NoError(t, err)
				assert.Equal(t, "v", value(view, "/last"))
				assert.Equal(t, tt.installed, r.counters.snapshotsInstalled.Load())
				assert.Equal(t, tt.taken, leader.counters.snapshotsTaken.Load())
				assert.Equal(t, tt.failed, leader.counters.snapshotsFailed.Load())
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
