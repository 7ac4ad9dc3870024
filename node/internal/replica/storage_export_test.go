package replica

import (
	"bytes"
	"context"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"

	"github.com/stretchr/testify/require"
)

// restored restores a state from an exported snapshot.
func restored(t *testing.T, c *ExportedSnapshot) *kernel.State {
	var b bytes.Buffer
	_, err := c.WriteTo(&b)
	require.NoError(t, err)
	s, err := kernel.LoadSnapshot(&b)
	require.NoError(t, err)
	return s
}

// After a linearizable read, any member's snapshot contains every acknowledged write, and reports the last leader
// contact.
func TestAnyMemberCanExportSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		for i, r := range c.live {
			index := c.put(c.live[(i+1)%3], "/k", string(rune('a'+i))).Event.Index
			view, err := r.Linearizable(context.Background())
			require.NoError(t, err)
			time.Sleep(time.Nanosecond) // advance the virtual clock past the last contact
			copied, err := r.ExportSnapshot(view.AppliedIndex)
			require.NoError(t, err)
			_, err = r.ExportSnapshot(copied.AppliedIndex() + 1000)
			require.ErrorIs(t, err, ErrNotReady)
			_, err = r.viewAt(copied.AppliedIndex() + 1000)
			require.ErrorIs(t, err, ErrNotReady, "as if its state were built again from an older snapshot")
			require.GreaterOrEqual(t, copied.Index(), index)
			require.True(t, copied.KnownLeader)
			require.Equal(t, i == lead, copied.LastContact == 0)
			require.Equal(t, r.Status().Term, copied.Term)
			s := restored(t, copied)
			require.Equal(t, copied.AppliedIndex(), s.AppliedIndex())
			require.Equal(t, copied.Index(), s.Index())
			hashes, ok := r.HistoryHashAt(s.AppliedIndex())
			require.True(t, !ok || hashes.Hash == s.HistoryHash(), "the state of that log index and no other")
			node, rejected := s.View().Get("/k")
			require.Nil(t, rejected)
			require.Equal(t, string(rune('a'+i)), node.Value)
		}
	})
}

// Without a leader, an exported snapshot includes the whole log, even after a restart, and reports which entries may be
// uncommitted.
func TestSnapshotExportedWithoutLeaderIncludesWholeLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.put(c.live[0], "/k", "v")
		c.put(c.live[0], "/last", "v")
		last := c.live[0]
		c.eventually("applied", func() bool {
			copied, err := last.ExportSnapshot(0)
			require.NoError(t, err)
			_, rejected := restored(t, copied).View().Get("/last")
			return rejected == nil
		})
		c.stop(1)
		c.stop(2)
		c.eventually("no leader", func() bool { return last.Status().LeaderID == 0 })
		time.Sleep(time.Nanosecond) // advance the virtual clock past the last contact
		copied, err := last.ExportSnapshot(0)
		require.NoError(t, err)
		require.False(t, copied.KnownLeader)
		require.Positive(t, copied.LastContact)
		_, rejected := restored(t, copied).View().Get("/last")
		require.Nil(t, rejected)

		c.stop(0)
		_, err = last.ExportSnapshot(0)
		require.ErrorIs(t, err, ErrStopped)
		c.start(0)
		copied, err = c.live[0].ExportSnapshot(0)
		require.NoError(t, err)
		require.Equal(t, copied.Committed, c.live[0].Applied().AppliedIndex, "the member itself applies only committed entries")
		end, err := c.live[0].stores.log.LastIndex()
		require.NoError(t, err)
		require.Equal(t, kernel.LogIndex(end), copied.AppliedIndex())
		require.Less(t, copied.Committed, copied.AppliedIndex())
		require.Positive(t, copied.Committed)
		s := restored(t, copied)
		for _, key := range []string{"/k", "/last"} {
			_, rejected := s.View().Get(key)
			require.Nil(t, rejected)
		}
	})
}

// A member that has never had a leader has nothing to export.
func TestEmptyMemberCannotExportSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newStoppedCluster(t, 2, nil)
		c.start(0)
		_, err := c.live[0].ExportSnapshot(0)
		require.ErrorIs(t, err, ErrEmpty)
	})
}
