package etcdv2

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
)

func TestSwarmOmitsAndFavorsKindsButKeepsWrites(t *testing.T) {
	deleteWeights := map[int]bool{}
	for seed := range uint64(1000) {
		env := &jepsen.Env{Seed: seed, Swarm: true, Endpoints: []string{"http://a:1"}}
		w := &Workload{Name: "w"}
		m := newSession(t.Context(), w, env, 0).mix
		require.Equal(t, m, newSession(t.Context(), w, env, 1).mix, "clients of one workload")
		deleteWeights[m.weight(weightedKind{kind: jepsen.Delete, weight: 1})] = true
		for _, kinds := range [][]weightedKind{registerKinds, casKinds, dirKinds, mixedKinds, ttlKinds, mutationKinds, rivalKinds} {
			require.True(t, slices.ContainsFunc(kinds, func(k weightedKind) bool { return writes(k.kind) && m.weight(k) > 0 }))
		}
	}
	require.Equal(t, map[int]bool{0: true, 1: true, favorFactor: true}, deleteWeights)
}
