package replica

import (
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/node/internal/bubble"
	"holdfast/transport/raftrpc"
)

// A deposed leader whose log starts right after its snapshot with uncommitted entries can follow a new leader that has
// no newer snapshot. Regression test for simulator seed 0x79100000: raft looked up the snapshot's last entry in the
// log, and rejected every request.
func TestTailBehindASnapshotIsReplaced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil) // no automatic snapshots
		old := c.leader()
		c.put(c.live[old], "/k", "before")
		last, err := c.live[old].log.LastIndex()
		require.NoError(t, err)
		for _, r := range c.live {
			c.eventually("applied", func() bool { return r.state.appliedIndex.Load() == last })
			r.currentRaft().reconfigure(func(c *raft.Config) { c.TrailingLogs = 0 })
			require.NoError(t, r.currentRaft().Snapshot().Error())
			end, err := r.log.LastIndex()
			require.NoError(t, err)
			require.Zero(t, end, "all of the log is in the snapshot")
		}
		term := c.live[old].currentRaft().CurrentTerm()
		end := c.live[old].newestSnapshotIndex()
		c.stop(old)
		lead := c.leader()
		require.Greater(t, c.live[lead].currentRaft().CurrentTerm(), term)
		c.extend(old, term, end, end+2)
		c.start(old)
		c.eventually("it follows", func() bool {
			return c.live[old].state.appliedIndex.Load() > end
		})
		require.Equal(t, end, c.live[lead].newestSnapshotIndex(), "a later snapshot would have helped it on")
		c.put(c.live[lead], "/k", "after")
		c.eventually("goes on", func() bool {
			v, err := c.live[old].Local()
			return err == nil && value(v, "/k") == "after"
		})
	})
}

// The log store returns a placeholder for the newest snapshot's compacted last entry, but not for index 1 or any other
// index.
func TestLogStoreKnowsTheSnapshotsEnd(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	last, err := r.log.LastIndex()
	require.NoError(t, err)
	for end, want := range map[uint64]error{
		0:        raft.ErrLogNotFound,
		1:        raft.ErrLogNotFound,
		last + 7: nil,
		last + 8: raft.ErrLogNotFound,
	} {
		s := r.logStore(nil)
		s.appliedSnapshotEnd = func() (uint64, uint64) { return end, 4 }
		e := raft.Log{}
		require.ErrorIs(t, s.GetLog(last+7, &e), want, end)
		if want == nil {
			assert.Equal(t, raft.Log{Index: end, Term: 4, Type: raftrpc.TermOnly}, e)
		}
		require.NoError(t, s.GetLog(1, &e))
		assert.Equal(t, raft.LogConfiguration, e.Type, "what the log has comes from there")
	}
	s := r.logStore(nil)
	s.appliedSnapshotEnd = func() (uint64, uint64) { return 1, 1 }
	require.NoError(t, r.log.DeleteRange(1, last))
	require.ErrorIs(t, s.GetLog(1, new(raft.Log)), raft.ErrLogNotFound)
}
