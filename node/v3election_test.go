package node_test

import (
	"testing"

	"holdfast/internal/bubble"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A restore can bring back an older candidate after a Campaign has found none.
func TestOnlyOldestCandidateIsConfirmed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		v3 := startNode(t).Member().V3(node.Embedder())
		do := func(op mvcc.Op) mvcc.Result {
			result, err := v3.Do(t.Context(), op, false)
			require.NoError(t, err)
			return result
		}
		nominate := func(key, value string) node.Candidate {
			lease, _, err := v3.Grant(t.Context(), 0, 60)
			require.NoError(t, err)
			return node.Candidate{Key: key, Lease: lease.ID, Create: do(&mvcc.Put{Key: key, Value: value, Lease: lease.ID}).Revision}
		}
		older := nominate("lock/b", "proclaimed")
		newer := nominate("lock/a", "")
		confirmed := func(c node.Candidate) bool {
			return do(node.Confirmation(c, mvcc.Span{Key: "lock/", End: "lock0"})).Succeeded
		}
		assert.False(t, confirmed(newer))
		assert.True(t, confirmed(older))
		stored := do(&mvcc.Range{Span: mvcc.Span{Key: older.Key}})
		assert.Equal(t, "proclaimed", stored.Page().KVs[0].Value)
		assert.Equal(t, older.Lease, stored.Page().KVs[0].Lease)

		do(&mvcc.Delete{Span: mvcc.Span{Key: older.Key}})
		assert.False(t, confirmed(older))
		assert.True(t, confirmed(newer))
	})
}
