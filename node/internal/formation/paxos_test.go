package formation

import (
	"slices"
	"testing"

	"holdfast/node/internal/members"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// As long as quorums intersect, at most one configuration is chosen, regardless of interleaving and stale views. A
// configuration is chosen once all servers see each other.
func TestPaxosChoosesExactlyOneConfiguration(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		expect := rapid.IntRange(1, 4).Draw(t, "expect")
		history := make([][]Acceptor, rapid.IntRange(expect, 2*expect-1).Draw(t, "servers")) // state history of each server
		for i := range history {
			history[i] = []Acceptor{{Peer: members.Peer{ID: uint64(i + 1)}}}
		}
		var decided []members.Peer
		step := func(i int, others []Acceptor) bool {
			next, chosen := history[i][len(history[i])-1].step(others)
			history[i] = append(history[i], next)
			if chosen && decided == nil {
				decided = next.Voters
			}
			require.True(t, !chosen || len(next.Voters) >= expect && slices.Equal(decided, next.Voters), "%v and %v",
				decided, next.Voters)
			return chosen
		}
		current := func(j int) Acceptor { return history[j][len(history[j])-1] }
		all := make([]int, len(history))
		for i := range all {
			all[i] = i
		}
		for range rapid.IntRange(0, 12).Draw(t, "partitions") {
			quorum := rapid.Permutation(all).Draw(t, "order")[:rapid.IntRange(expect, len(all)).Draw(t, "size")]
			for n := range rapid.IntRange(1, 5*len(quorum)).Draw(t, "steps") {
				i := quorum[n%len(quorum)]
				var others []Acceptor
				for _, j := range quorum {
					if age := max(0, rapid.IntRange(-20, 5).Draw(t, "age")); j != i {
						others = append(others, history[j][max(0, len(history[j])-1-age)])
					}
				}
				step(i, others)
			}
		}
		for n := range 7 * len(all) {
			var others []Acceptor
			for j := range all {
				if j != n%len(all) {
					others = append(others, current(j))
				}
			}
			chosen := step(n%len(all), others)
			require.True(t, chosen || n < 6*len(all), "nothing is chosen")
		}
	})
}
