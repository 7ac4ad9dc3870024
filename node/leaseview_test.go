package node_test

import (
	"testing"

	"holdfast/internal/bubble"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLeaseViewFindsLocks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		v3 := startNode(t).Member().V3(node.Embedder())
		do := func(op mvcc.Op) *mvcc.KeyValue {
			result, err := v3.Do(t.Context(), op, false)
			require.NoError(t, err)
			return result.Events[0].KV
		}
		view := func() *node.LeaseView {
			view, err := v3.LeaseView(t.Context())
			require.NoError(t, err)
			return view
		}
		lock := func(name string) node.LockStatus {
			status, held, err := view().Lock(name, 1)
			require.NoError(t, err)
			require.True(t, held)
			return status
		}
		for _, id := range []int64{-0xd, 0xa, 0xb, 0xc} {
			_, _, err := v3.Grant(t.Context(), id, 3600)
			require.NoError(t, err)
		}
		_, _, err := v3.Campaign(t.Context(), "election", -0xd, "n1")
		require.NoError(t, err)
		first := do(&mvcc.Put{Key: "job/c", Lease: 0xc})
		second := do(&mvcc.Put{Key: "job/b", Lease: 0xb})
		do(&mvcc.Put{Key: "job/a", Lease: 0xa})
		do(&mvcc.Put{Key: "stuck/notes"})
		for _, key := range []string{"stuck/a", "/pg/leader", "/pg/members/b", "/events/clock", "/events/leader.17f"} {
			do(&mvcc.Put{Key: key, Lease: 0xa})
		}

		want := []string{"job", "stuck", "election", "/pg/leader"}
		for limit := 1; limit <= len(want); limit++ {
			locks, more := view().Locks("", limit, 1)
			var names []string
			for _, l := range locks {
				names = append(names, l.Name)
			}
			assert.Equal(t, want[:limit], names)
			assert.Equal(t, limit < len(want), more)
		}
		assert.Equal(t, "stuck/notes", lock("stuck").Queue[0].Key, "a key without a lease blocks the lock")
		assert.True(t, lock("/pg/members/b").SingleKey)

		job := lock("job")
		assert.Equal(t, 3, job.Length)
		require.Len(t, job.Queue, 2)
		assert.Equal(t, first, job.Queue[0].KeyValue)
		assert.Equal(t, second, job.Queue[1].KeyValue)
		assert.Equal(t, first.Stamp, job.Acquired)

		// Neither a new value nor the departure of a waiter changes when the lock was acquired.
		release := do(&mvcc.Delete{Span: mvcc.Span{Key: "job/c"}})
		do(&mvcc.Put{Key: "job/b", Value: "proclaimed", Lease: 0xb})
		last := do(&mvcc.Delete{Span: mvcc.Span{Key: "job/a"}})
		assert.Equal(t, release.Stamp, lock("job").Acquired)
		assert.Equal(t, second.Stamp, lock("job").Queue[0].Requested)

		_, err = v3.Compact(t.Context(), last.Mod)
		require.NoError(t, err)
		assert.Zero(t, lock("job").Acquired)
		assert.NotZero(t, lock("election").Queue[0].Requested)
		assert.NotZero(t, lock("/pg/leader").Acquired)
	})
}
