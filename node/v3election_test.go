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
		older := node.Candidate{Key: "lock/b", Create: do(&mvcc.Put{Key: "lock/b", Value: "proclaimed"}).Revision}
		newer := node.Candidate{Key: "lock/a", Create: do(&mvcc.Put{Key: "lock/a"}).Revision}
		confirmed := func(c node.Candidate) bool {
			return do(node.Confirmation(c, mvcc.Span{Key: "lock/", End: "lock0"})).Succeeded
		}
		assert.False(t, confirmed(newer))
		assert.True(t, confirmed(older))
		stored := do(&mvcc.Range{Span: mvcc.Span{Key: older.Key}})
		assert.Equal(t, "proclaimed", stored.Page().KVs[0].Value)

		do(&mvcc.Delete{Span: mvcc.Span{Key: older.Key}})
		assert.False(t, confirmed(older))
		assert.True(t, confirmed(newer))
	})
}
