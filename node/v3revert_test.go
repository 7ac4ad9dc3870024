package node_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func valuesOf(m *node.Member, span mvcc.Span) map[string]string {
	values := map[string]string{}
	for kv := range m.Applied().V3.Keys.Current(span) {
		values[kv.Key] = kv.Value
	}
	return values
}

// Other clients write after the preview: before the plan is computed, and between the plan and its transactions.
func TestRevertNeverOverwritesConcurrentWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startNode(t).Member()
		v3 := m.V3(node.Embedder())
		random := rand.New(rand.NewPCG(1, 2))
		// writeSome makes random changes, and adds their keys to changed.
		writeSome := func(changed map[string]bool) {
			for _, n := range random.Perm(5)[:random.IntN(4)] {
				key := fmt.Sprint(n)
				var op mvcc.Op = &mvcc.Put{Key: key, Value: fmt.Sprint(random.IntN(3))}
				if random.IntN(3) == 0 {
					op = &mvcc.Delete{Span: mvcc.Span{Key: key}}
				}
				result, err := v3.Do(t.Context(), op, false)
				require.NoError(t, err)
				changed[key] = changed[key] || len(result.Events) > 0
			}
		}

		for range 60 {
			to := m.Revision()
			want := valuesOf(m, mvcc.All)
			writeSome(map[string]bool{})
			writeSome(map[string]bool{})
			from := m.Revision()
			concurrent := map[string]bool{}
			writeSome(concurrent)
			plan, err := node.PlanRevert(m.Applied().V3, mvcc.All, from, to)
			require.NoError(t, err)
			writeSome(concurrent)
			writeSome(concurrent)

			maps.DeleteFunc(want, func(key, _ string) bool { return concurrent[key] })
			for key, value := range valuesOf(m, mvcc.All) {
				if concurrent[key] {
					want[key] = value
				}
			}
			written, conflicts, err := v3.Revert(t.Context(), plan)
			require.NoError(t, err)
			require.Equal(t, want, valuesOf(m, mvcc.All))
			require.Len(t, conflicts, len(plan.Reversals)-written)
		}
	})
}

func TestRevertRestoresOnlyKeysWithLiveLeases(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startNode(t).Member()
		v3 := m.V3(node.Embedder())
		ctx := t.Context()
		const live, revoked, reused, revokedLate = 1, 2, 3, 4
		for id := int64(live); id <= revokedLate; id++ {
			_, _, err := v3.Grant(ctx, id, 60)
			require.NoError(t, err)
			require.NoError(t, errorOf(v3.Do(ctx, &mvcc.Put{Key: fmt.Sprint(id), Lease: id}, false)))
		}
		to := m.Revision()
		require.NoError(t, errorOf(v3.Do(ctx, &mvcc.Delete{Span: mvcc.All}, false)))
		require.NoError(t, errorOf(v3.Revoke(ctx, revoked)))
		require.NoError(t, errorOf(v3.Revoke(ctx, reused)))
		_, _, err := v3.Grant(ctx, reused, 60)
		require.NoError(t, err)

		plan, err := node.PlanRevert(m.Applied().V3, mvcc.All, m.Revision(), to)
		require.NoError(t, err)
		require.NoError(t, errorOf(v3.Revoke(ctx, revokedLate)))
		_, conflicts, err := v3.Revert(ctx, plan)
		require.NoError(t, err)
		assert.Equal(t, []string{"4"}, conflicts)
		assert.Equal(t, map[string]string{"1": ""}, valuesOf(m, mvcc.All))
		assert.True(t, m.Applied().V3.Keys.HasLeased(live))
	})
}
