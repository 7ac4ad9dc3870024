package replica

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/wal"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// logDir returns the directory of a member's log, for slowDisks.
func (c *testCluster) logDir(i int) string { return filepath.Join(c.dir, fmt.Sprint(i), "log") }

// slowest starts an operation 50 times at the given interval, and returns the longest duration in virtual time.
func slowest(t *testing.T, interval time.Duration, operation func() error) time.Duration {
	durations := make([]time.Duration, 50)
	var wg sync.WaitGroup
	for i := range durations {
		wg.Go(func() {
			began := time.Now()
			assert.NoError(t, operation())
			durations[i] = time.Since(began)
		})
		time.Sleep(interval)
	}
	wg.Wait()
	return slices.Max(durations)
}

// Operations wait only for the syncs and round trips that they need, even if they overlap.
func TestOperationsTakeOneSyncAndOneRoundTrip(t *testing.T) {
	const syncTime, roundTrip = 20 * time.Millisecond, 40 * time.Millisecond
	const alone, overlapping = 200 * time.Millisecond, 5 * time.Millisecond
	for _, size := range []int{3, 5} {
		bubble.Test(t, func(t *testing.T) {
			disks := newSlowDisks(t)
			c := newCluster(t, size, defaultTiming)
			lead := c.leader()
			leader := c.live[lead]
			follower := c.live[(lead+1)%size]
			c.put(follower, "/k", "v")
			disks.set("", syncTime)
			c.memory.SetRoundTrip(roundTrip)

			write := func() error {
				_, err := leader.Propose(t.Context(), Unprivileged(), set("/k", "v"))
				return err
			}
			readOn := func(r *Replica) func() error {
				return func() error {
					_, err := r.Linearizable(t.Context())
					return err
				}
			}
			assert.Equal(t, syncTime+roundTrip, slowest(t, alone, write))
			assert.LessOrEqual(t, slowest(t, overlapping, write), 2*syncTime+roundTrip, "a sync may be in progress")
			assert.Equal(t, roundTrip, slowest(t, overlapping, readOn(leader)))
			assert.Equal(t, roundTrip*time.Duration(size/2), slowest(t, overlapping, readOn(follower)))
		})
	}
}

func TestSlowFollowerKeepsUpAndDelaysNoWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const syncTime = 80 * time.Millisecond
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		lead := c.leader()
		leader := c.live[lead]
		slow := (lead + 1) % 3
		disks.set(c.logDir(slow), syncTime)
		require.Zero(t, slowest(t, 5*time.Millisecond, func() error {
			_, err := leader.Propose(t.Context(), Unprivileged(), set("/k", "v"))
			return err
		}))

		time.Sleep(2 * syncTime)
		require.Equal(t, leader.currentRaft().LastIndex(), leader.roster.Progress(c.peers[slow].ID).Match)
	})
}

// While one member's sync is in progress, its copy of an entry counts for nothing.
func TestUnsyncedEntryDoesNotCountTowardCommit(t *testing.T) {
	for _, row := range []struct {
		name       string
		size       int
		slow       int // offset from the leader
		isolated   bool
		wantCommit bool
	}{
		{name: "the only voter", size: 1},
		{name: "the leader, with the only follower that it reaches", size: 3, isolated: true},
		{name: "the only follower that the leader reaches", size: 3, slow: 1, isolated: true},
		{name: "a follower outside the quorum", size: 3, slow: 1, wantCommit: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const syncTime = 400 * time.Millisecond
				disks := newSlowDisks(t)
				c := newCluster(t, row.size, defaultTiming)
				lead := c.leader()
				leader := c.live[lead]
				index := uint64(c.put(leader, "/k", "1").LogIndex) + 1
				synctest.Wait()
				slow := (lead + row.slow) % row.size
				disks.set(c.logDir(slow), syncTime)
				if row.isolated {
					c.isolate((lead + 2) % row.size)
				}

				go func() { _, _ = leader.Propose(t.Context(), Unprivileged(), set("/k", "2")) }()
				time.Sleep(syncTime - 1)
				require.Equal(t, row.wantCommit, leader.raft.commitIndex() >= index)
				require.Equal(t, row.wantCommit, c.live[slow].appliedIndex() >= index)
				c.eventually("applied", func() bool { return c.live[slow].appliedIndex() >= index })
			})
		})
	}
}

// A leader that demotes the other voter commits on its own from then on, so its log must be synced first.
func TestConfigurationChangeWaitsForSync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const syncTime = 400 * time.Millisecond
		disks := newSlowDisks(t)
		c := newCluster(t, 2, defaultTiming)
		lead := c.leader()
		rf := c.live[lead].currentRaft()
		committed := uint64(c.put(c.live[lead], "/k", "1").LogIndex)
		disks.set(c.logDir(lead), syncTime)

		go func() { _, _ = c.live[lead].Propose(t.Context(), Unprivileged(), set("/k", "2")) }()
		synctest.Wait()
		demotion := rf.DemoteVoter(c.server(1-lead).ID, 0, 0)
		time.Sleep(syncTime - 1)
		require.Equal(t, committed, rf.CommitIndex())
		time.Sleep(syncTime)
		require.LessOrEqual(t, rf.CommitIndex(), committed+1)
		require.NoError(t, demotion.Error())
	})
}

// A leader that loses power before its sync restarts with a shorter log than its followers, and is still a valid member.
func TestLeaderRestartsWithShorterLogThanFollowers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		lead := c.leader()
		old := c.live[lead]
		committed := uint64(c.put(old, "/k", "1").LogIndex)
		disks.set(c.logDir(lead), 400*time.Millisecond)
		go func() { _, _ = old.Propose(t.Context(), Unprivileged(), set("/k", "2")) }()
		synctest.Wait()
		require.Greater(t, c.live[(lead+1)%3].currentRaft().LastIndex(), committed)
		c.isolate(lead)
		c.stop(lead)

		disks.set("", 0)
		log, err := wal.Open(c.logDir(lead), wal.Options{})
		require.NoError(t, err)
		require.NoError(t, log.DeleteRange(committed+1, committed+1))
		require.NoError(t, log.Close())
		c.memory.HealAll()
		c.start(lead)
		c.put(c.live[lead], "/other", "v")
		v, err := c.live[lead].Linearizable(t.Context())
		require.NoError(t, err)
		require.Equal(t, "2", value(v, "/k"))
		c.eventually("it can lead again", func() bool {
			_ = c.live[lead].RequestTransfer(t.Context(), c.peers[lead].ID) // retried
			return c.live[lead].currentRaft().State() == raft.Leader
		})
	})
}
