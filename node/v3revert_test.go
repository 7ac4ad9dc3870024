package node_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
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

// Some changes are selected. Other clients write after the preview: before the plan is computed, and before it is applied.
func TestRevertUndoesOnlySelectedChanges(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startNode(t).Member()
		v3 := m.V3(node.Embedder())
		random := rand.New(rand.NewPCG(1, 2))
		// writeSome makes random changes, and calls changed with each.
		writeSome := func(changed func(mvcc.Event)) {
			for range random.IntN(8) {
				key := fmt.Sprint(random.IntN(5))
				var op mvcc.Op = &mvcc.Put{Key: key, Value: fmt.Sprint(random.IntN(3))}
				if random.IntN(3) == 0 {
					op = &mvcc.Delete{Span: mvcc.Span{Key: key}}
				}
				result, err := v3.Do(t.Context(), op, false)
				require.NoError(t, err)
				for _, e := range result.Events {
					changed(e)
				}
			}
		}

		for range 200 {
			want := valuesOf(m, mvcc.All)
			keep := func(e mvcc.Event) {
				want[e.KV.Key] = e.KV.Value
				if e.Deleted() {
					delete(want, e.KV.Key)
				}
			}
			selected := map[int64]bool{}
			request := node.RevertRequest{Span: mvcc.All, To: m.Revision(), Selected: func(e mvcc.Event) bool { return selected[e.KV.Mod] }}
			writeSome(func(e mvcc.Event) {
				if selected[e.KV.Mod] = random.IntN(4) > 0; !selected[e.KV.Mod] {
					keep(e)
				}
			})
			request.From = m.Revision()
			concurrent := map[string]bool{}
			keepConcurrent := func(e mvcc.Event) {
				concurrent[e.KV.Key] = true
				keep(e)
			}
			writeSome(keepConcurrent)
			plan, err := node.PlanRevert(m.Applied().V3, request)
			require.NoError(t, err)
			writeSome(keepConcurrent)

			for attempt := range 2 {
				reverted, err := v3.Revert(t.Context(), plan)
				require.NoError(t, err)
				require.Equal(t, want, valuesOf(m, mvcc.All))
				require.Subset(t, slices.Collect(maps.Keys(concurrent)), reverted.Conflicts)
				require.True(t, attempt == 0 || reverted.Written == 0, "a repeated revert must write nothing")
			}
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
		request := node.RevertRequest{Span: mvcc.All, To: m.Revision(), Selected: func(mvcc.Event) bool { return true }, IncludeLeased: true}
		require.NoError(t, errorOf(v3.Do(ctx, &mvcc.Delete{Span: mvcc.All}, false)))
		require.NoError(t, errorOf(v3.Revoke(ctx, revoked)))
		require.NoError(t, errorOf(v3.Revoke(ctx, reused)))
		_, _, err := v3.Grant(ctx, reused, 60)
		require.NoError(t, err)

		request.From = m.Revision()
		plan, err := node.PlanRevert(m.Applied().V3, request)
		require.NoError(t, err)
		require.NoError(t, errorOf(v3.Revoke(ctx, revokedLate)))
		reverted, err := v3.Revert(ctx, plan)
		require.NoError(t, err)
		assert.Equal(t, []string{"4"}, reverted.Conflicts)
		assert.Equal(t, map[string]string{"1": ""}, valuesOf(m, mvcc.All))
		assert.True(t, m.Applied().V3.Keys.HasLeased(live))
	})
}
