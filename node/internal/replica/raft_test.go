package replica

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/watch"
	"holdfast/transport/raftrpc"
	"holdfast/wal"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// If a deposed leader's log extends beyond an installed snapshot, raft rejects every entry until it is restarted
// (hashicorp/raft#697). The replica restarts it in process, and local reads stay monotonic.
func TestRaftRestartsAfterSnapshotBelowLastIndex(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.SnapshotEntries = 10
			cfg.SnapshotBytes = 1 << 20
			cfg.TrailingBytes = 1
			cfg.SnapshotCheck = 10 * time.Millisecond
			cfg.SegmentBytes = 4096
		})
		old := c.leader()
		c.put(c.live[old], "/k", "before")
		c.isolate(old)
		// Append more uncommitted entries than the other members will write.
		stale := c.live[old].currentRaft()
		var wg sync.WaitGroup
		for range 32 {
			wg.Go(func() {
				for range 12 {
					stale.ApplyLog(raft.Log{Data: kernel.AppendBatch(nil, kernel.ClockSession{}, 0, 0, nil)}, 0)
				}
			})
		}
		wg.Wait()
		staleEnd := stale.LastIndex()
		// Stop the member, so that no delayed request from before the partition repairs its log.
		c.stop(old)
		next := c.live[(old+1)%3]
		// Use large values to fill segments, because only whole segments are compacted.
		const writes = 30
		nth := func(i int) string { return fmt.Sprint(i) + strings.Repeat("x", 1500) }
		for i := range writes {
			c.put(next, "/k", nth(i))
		}
		// Ensure that whichever member becomes the leader can only send a snapshot.
		for i := range c.live {
			if i == old {
				continue
			}
			c.eventually("the log is compacted", func() bool { return c.compactedThrough(i) >= 10 })
			require.Less(t, c.live[i].currentRaft().LastIndex(), staleEnd,
				"the snapshot must end before the old leader's last index")
		}
		term := next.currentRaft().CurrentTerm()
		c.memory.HealAll() // any earlier, the others would accept the entries that are still on their way
		c.start(old)
		first := c.live[old].currentRaft()
		var seen Metrics
		c.eventually("restarted and caught up", func() bool {
			// Counters must not decrease during the restart.
			now := c.live[old].Metrics()
			requireMonotonic(t, seen, now)
			seen = now
			v, err := c.live[old].Local()
			return err == nil && value(v, "/k") == nth(writes-1)
		})
		c.eventually("raft is restarted", func() bool { return c.live[old].currentRaft() != first })
		c.put(c.live[old], "/k", "after")
		c.eventually("counted", func() bool { return c.live[old].Metrics().RaftRestarts > 0 })
		m := c.live[old].Metrics()
		leads := c.live[c.leader()].Metrics()
		requireMonotonic(t, seen, m)
		require.NotZero(t, m.SnapshotsInstalled)
		require.LessOrEqual(t, m.SnapshotsInstalled, m.Transport.Traffic[raftrpc.ClassInstall].ReceivedRequests,
			"what the new raft restores was not sent again")
		require.NotZero(t, m.LeaderChanges)
		require.LessOrEqual(t, m.LeaderChanges, 1+m.Term-term,
			"each term has one at most: the new raft finds the old leader again")
		require.LessOrEqual(t, m.LastLogIndex, leads.LastLogIndex, "the stale last index is discarded")
		c.eventually("the same store", func() bool {
			return c.live[old].Metrics().Store.Index == c.live[c.leader()].Metrics().Store.Index
		})
	})
}

// The same happens if its log ends with the snapshot's last index, in an older term. The simulator
// found this with seed 0xd047002a.
func TestRaftRestartsAfterSnapshotAtLastIndex(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.SnapshotEntries = 10
			cfg.SnapshotBytes = 1 << 20
			cfg.TrailingBytes = 1
			cfg.SnapshotCheck = 10 * time.Millisecond
			cfg.SegmentBytes = 4096
		})
		old := c.leader()
		c.put(c.live[old], "/k", "before")
		term := c.live[old].currentRaft().CurrentTerm()
		c.stop(old)
		lead := c.leader()
		require.Greater(t, c.live[lead].currentRaft().CurrentTerm(), term)
		value0 := strings.Repeat("x", 1500) // only whole segments are compacted
		var end uint64
		c.eventually("the log is compacted", func() bool {
			c.put(c.live[lead], "/k", value0)
			return c.compactedThrough(lead) >= 20
		})
		// Wait until the log is too short to trigger another snapshot.
		c.eventually("no snapshot is due", func() bool {
			last, err := c.live[lead].stores.log.LastIndex()
			end = c.live[lead].stores.newestSnapshotIndex()
			return err == nil && last < end+10
		})
		c.extend(old, term, 0, end)
		c.start(old)
		c.eventually("caught up", func() bool {
			v, err := c.live[old].Local()
			return err == nil && value(v, "/k") == value0
		})
		c.put(c.live[lead], "/k", "after")
		c.eventually("raft is restarted", func() bool { return c.live[old].Metrics().RaftRestarts > 0 })
		c.eventually("replication continues", func() bool {
			v, err := c.live[old].Local()
			return err == nil && value(v, "/k") == "after"
		})
	})
}

// extend appends uncommitted entries of a term to a stopped member's log, starting after index behind if the log is
// empty.
func (c *testCluster) extend(i int, term, behind, end uint64) {
	c.t.Helper()
	l, err := wal.Open(filepath.Join(c.dir, fmt.Sprint(i), "log"), wal.Options{
		SegmentBytes: 4096,
		Fatal:        func(err error) { c.t.Error(err) },
	})
	require.NoError(c.t, err)
	last, err := l.LastIndex()
	require.NoError(c.t, err)
	for index := max(last, behind) + 1; index <= end; index++ {
		entry := kernel.AppendBatch(nil, kernel.ClockSession{}, 0, 0, nil)
		require.NoError(c.t, l.StoreLog(&raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: entry}))
	}
	require.NoError(c.t, l.Close())
}

func TestRaftLogBeyondSnapshotIsDetected(t *testing.T) {
	snapshot := members.LogPosition{Index: 10, Term: 4}
	for _, one := range []struct {
		index, term string
		want        bool
	}{
		{"0", "0", false},
		{"9", "4", false},
		{"10", "4", false},
		{"10", "3", true},
		{"11", "3", true},
		{"11", "4", true},
		{"", "4", true},
	} {
		assert.Equal(t, one.want,
			raftIndexIsBeyond(map[string]string{"last_log_index": one.index, "last_log_term": one.term}, snapshot), one)
	}
}

// raft is not restarted when a member's own snapshot has emptied the log.
func TestCompactionDoesNotRestartRaft(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotEntries = 1
			cfg.SnapshotBytes = 1 << 20
			cfg.TrailingBytes = 1
			cfg.SnapshotCheck = 5 * time.Millisecond
			cfg.SegmentBytes = 256
		})
		r := c.live[0]
		before := r.currentRaft()
		emptied := func() bool {
			last, err := r.stores.log.LastIndex()
			return err == nil && last == 0 && r.stores.newestSnapshotIndex() > 0
		}
		for i := range 5 {
			c.put(r, "/k", fmt.Sprint(i))
			c.eventually("the log is emptied", emptied)
			require.NoError(t, r.restartRaftIfStuck())
		}
		require.Same(t, before, r.currentRaft())
		stats := before.Stats()
		for _, key := range []string{"last_log_index", "last_log_term"} {
			require.NotEmpty(t, stats[key], "raft must report its last entry")
		}
	})
}

// slowLog keeps raft's main loop waiting when it stores an entry.
type slowLog struct {
	recordingObserver
	release atomic.Pointer[chan struct{}]
	waits   chan struct{}
}

func (s *slowLog) Storing(uint64, uint64, uint64) {
	if release := s.release.Load(); release != nil {
		s.waits <- struct{}{}
		<-*release
	}
}

func (s *slowLog) Role(string, uint64)           {}
func (s *slowLog) Configured(ConfigurationState) {}
func (s *slowLog) Reached(Probe)                 {}
func (s *slowLog) Voted(uint64, string, bool)    {}

// block makes the next write to the log wait until release is called.
func (s *slowLog) block() (release func()) {
	released := make(chan struct{})
	s.release.Store(&released)
	return func() {
		s.release.Store(nil)
		close(released)
	}
}

func newClusterWithSlowLogs(t *testing.T) (*testCluster, []*slowLog) {
	logs := make([]*slowLog, 3)
	return newCluster(t, len(logs), func(cfg *Config) {
		logs[cfg.ID-1] = &slowLog{waits: make(chan struct{}, 1)}
		cfg.Observer = logs[cfg.ID-1]
	}), logs
}

// AwaitProgress returns on a healthy member, and blocks while a component hangs.
func TestAwaitProgressBlocksWhileComponentHangs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		log := &slowLog{waits: make(chan struct{})}
		c := newCluster(t, 1, func(cfg *Config) { cfg.Observer = log })
		r := c.live[0]
		r.AwaitProgress()
		returned := make(chan struct{}, 1)
		await := func() {
			r.AwaitProgress()
			returned <- struct{}{}
		}
		r.state.mu.Lock()
		go await()
		spinUntil(func() bool { return len(returned) > 0 || isBlockedOnMutex("(*Replica).AwaitProgress(") })
		assert.Empty(t, returned, "it must wait for the state")
		r.state.mu.Unlock()
		<-returned

		release := log.block()
		command := &kernel.KeyCommand{Op: kernel.OpSet, Path: "/a", Value: "1"}
		done := make(chan error)
		go func() {
			_, err := r.Propose(context.Background(), Unprivileged(), command)
			done <- err
		}()
		<-log.waits
		go await()
		synctest.Wait()
		assert.Empty(t, returned, "it must wait for raft")
		release()
		<-returned
		require.NoError(t, <-done)
	})
}

// isBlockedOnMutex reports whether a goroutine waits for a mutex within a function. synctest.Wait cannot detect that.
func isBlockedOnMutex(function string) bool {
	buffer := make([]byte, 1<<20)
	stacks := string(buffer[:runtime.Stack(buffer, true)])
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		if strings.Contains(stack, "[sync.Mutex.Lock") && strings.Contains(stack, function) {
			return true
		}
	}
	return false
}

func TestSnapshotInstallReplacesConfiguration(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := newRemovableCluster(t, 4)
		lead := c.leader()
		leader, behind, removed := c.live[lead], c.live[(lead+1)%4], c.peers[(lead+2)%4].ID
		c.isolate((lead + 1) % 4)
		time.Sleep(10 * time.Second) // the link must fail, or it would buffer the next entries
		c.propose(leader, &kernel.RemoveMember{ID: removed})
		require.NoError(t, leader.AwaitRemoval(t.Context(), removed))
		last := c.put(leader, "/k", "v")
		leader.currentRaft().reconfigure(func(c *raft.Config) { c.TrailingLogs = 0 })
		require.NoError(t, leader.currentRaft().Snapshot().Error())
		time.Sleep(10 * time.Second) // a request that waits for a new link with these entries must time out
		c.memory.HealAll()
		c.eventually("installed", func() bool { return behind.counters.snapshotsInstalled.Load() > 0 })

		got, err := behind.stores.committedConfiguration()
		require.NoError(t, err)
		require.Equal(t, leader.state.configuration.Load(), got)
		end := members.LogPosition{Index: uint64(last.LogIndex), Term: last.Term}
		require.Equal(t, end, guardedMember{r: behind}.LastCommitted())

		// The same files, before the snapshot is applied.
		st := &stores{log: behind.stores.log, stable: behind.stores.stable, snapshots: behind.stores.snapshots, state: newState(nil, watch.Limits{})}
		require.NoError(t, st.findEnd(""))
		require.Equal(t, end, st.endAtOpen)
		index, _ := st.appliedSnapshotEnd()
		require.Zero(t, index)
		got, err = st.committedConfiguration()
		require.NoError(t, err)
		require.Empty(t, got.Servers)
		st.stable, err = wal.OpenStable(filepath.Join(t.TempDir(), "stable"))
		require.NoError(t, err)
		require.ErrorContains(t, st.findEnd(""), "term and vote are missing")
	})
}

// The transport delays a request to an unresponsive peer for as long as replicates returns true.
func TestOnlyLeaderReplicatesToCurrentPeers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		for i, r := range c.live {
			term, peer := r.raft.term(), c.server(1-i)
			assert.Equal(t, i == c.leader(), r.raft.replicates(term, peer.ID, peer.Address))
			assert.False(t, r.raft.replicates(term-1, peer.ID, peer.Address))
			assert.False(t, r.raft.replicates(term, "77", peer.Address))
			assert.False(t, r.raft.replicates(term, peer.ID, "old:2380"))
		}
	})
}
