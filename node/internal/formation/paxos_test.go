package formation

import (
	"math/rand/v2"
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
			previous := history[i][len(history[i])-1]
			next, chosen := previous.step(others)
			require.NoError(t, next.verify(previous, others, chosen))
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
		// rapid favors short runs and the first servers, which rarely leads to competing proposers.
		r := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		for range r.IntN(13) {
			quorum := r.Perm(len(all))[:rapid.IntRange(expect, len(all)).Draw(t, "size")]
			for n := range 1 + r.IntN(5*len(quorum)) {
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

func TestProposerAdoptsMostRecentlyAcceptedConfiguration(t *testing.T) {
	for latest := range 3 {
		var quorum []Acceptor
		for id := range uint64(3) {
			self := members.Peer{ID: id + 1}
			quorum = append(quorum, Acceptor{
				Peer:     self,
				Promised: ballot{Round: 3, Server: 1},
				Accepted: ballot{Round: 1, Server: self.ID},
				Voters:   []members.Peer{self},
			})
		}
		quorum[latest].Accepted.Round = 2
		next, chosen := quorum[0].step(quorum[1:])
		require.False(t, chosen)
		require.Equal(t, next.Promised, next.Accepted)
		require.Equal(t, quorum[latest].Voters, next.Voters)
	}
}
