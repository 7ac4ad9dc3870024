package lease

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestLeaseTableMatchesModel(t *testing.T) {
	check := func(t *rapid.T, table *Table, model map[int64]Lease) {
		byID := slices.SortedFunc(maps.Values(model), func(a, b Lease) int { return cmp.Compare(a.ID, b.ID) })
		require.Equal(t, byID, slices.Collect(table.All()))
		owned := map[string]int{}
		for _, l := range byID {
			owned[l.Owner]++
		}
		delete(owned, "")
		require.Equal(t, owned, maps.Collect(table.Owners()))
		require.Equal(t, owned["ann"], table.Owned("ann"))
		id, deadline, ok := table.Deadlines().Next()
		require.Equal(t, len(model) > 0, ok)
		if ok {
			want := slices.MinFunc(byID, func(a, b Lease) int { return cmp.Compare(a.Deadline, b.Deadline) })
			require.Equal(t, want.ID, id)
			require.EqualValues(t, want.Deadline, deadline)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		table := New()
		model := map[int64]Lease{}
		now := rapid.SampledFrom([]int64{0, 1 << 62}).Draw(t, "start")
		ids := rapid.SampledFrom([]int64{-1, 1, 2, 3})
		start := func(id, ttl int64, owner string) Lease {
			model[id] = Lease{ID: id, TTL: ttl, Deadline: now + min(ttl, maxSeconds)*1e9, Owner: owner}
			require.Greater(t, model[id].Deadline, now)
			return model[id]
		}
		view := table.View()
		viewed := maps.Clone(model)
		t.Repeat(map[string]func(*rapid.T){
			"wait": func(t *rapid.T) { now += rapid.Int64Range(0, 3e9).Draw(t, "nanoseconds") },
			"grant": func(t *rapid.T) {
				id := ids.Draw(t, "id")
				ttl := rapid.SampledFrom([]int64{-5, 0, 2, 3, MaxTTL, MaxTTL + 1}).Draw(t, "ttl")
				owner := rapid.SampledFrom([]string{"", "ann", "bob"}).Draw(t, "owner")
				granted, err := table.Grant(Lease{ID: id, TTL: ttl, Owner: owner}, now)
				if _, exists := model[id]; exists || ttl > MaxTTL {
					require.Error(t, err)
				} else {
					require.Equal(t, start(id, max(ttl, 2), owner), granted)
				}
			},
			"renew": func(t *rapid.T) {
				id := ids.Draw(t, "id")
				if l, exists := model[id]; exists {
					start(id, l.TTL, l.Owner)
				}
				require.Equal(t, model[id], table.Renew(id, now))
			},
			"revoke": func(t *rapid.T) {
				id := ids.Draw(t, "id")
				require.Equal(t, model[id].ID != 0, table.Revoke(id))
				delete(model, id)
			},
			"reload": func(t *rapid.T) {
				saved := table
				table = New()
				for l := range saved.All() {
					require.NoError(t, table.Load(l))
					require.Error(t, table.Load(l))
				}
			},
			"": func(t *rapid.T) {
				check(t, view, viewed)
				view = table.View()
				viewed = maps.Clone(model)
				check(t, view, model)
			},
		})
	})
}
