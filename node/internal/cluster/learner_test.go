package cluster

import (
	"os"
	"slices"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/require"
)

// promotionTime is much longer than an automatic promotion takes. It passes instantly in a bubble.
const promotionTime = 10 * time.Second

func TestLearnerVotesOnlyAfterPromotion(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		waitPublished(t, first, "n1")
		second := c.join(first, 2)
		require.Nil(t, change(t, first, &kernel.AddMember{
			Member: kernel.Member{ID: 3, PeerURLs: []string{"http://n3:2380"}, Learner: true},
		}))
		learner := start(t, c.growingConfig(3))
		remainsLearner := func(when string) {
			time.Sleep(promotionTime)
			require.True(t, first.isStartedLearner(3), when)
			require.False(t, first.isVoter(3), when)
			require.True(t, first.replica.Health().FreshReport().Confirmed, when)
		}
		remainsLearner("after its first start")

		require.NoError(t, first.replica.TransferLeadership(second.ID()))
		remainsLearner("after a leader change")

		learner.closeOnce(t)
		rejection := change(t, first, &kernel.PromoteMember{ID: 3})
		require.NotNil(t, rejection)
		require.Equal(t, "the learner has not caught up with the leader", rejection.Cause)

		first.closeOnce(t)
		second.closeOnce(t)
		first = start(t, c.growingConfig(1))
		second = start(t, c.growingConfig(2))
		start(t, c.growingConfig(3))
		remainsLearner("after a restart of all members")

		require.Nil(t, change(t, first, &kernel.PromoteMember{ID: 3}))
		require.True(t, first.isVoter(3) || second.isVoter(3), "the leader responds only after the promotion")
	})
}

func TestLearnerRejoinsAsLearner(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		a.waitForVoters(1)
		added := &kernel.AddMember{Member: kernel.Member{ID: 2, PeerURLs: []string{"http://b:2380"}, Learner: true}}
		eventually(t, "added", func() bool { return a.Member().changeMembers(t.Context(), guestCaller, added) == nil })
		var ids []uint64
		join := func(when string) *runningServer {
			b := c.start("b", nil)
			b.mustJoin("a")
			time.Sleep(promotionTime)
			id := b.Member().ID()
			require.False(t, slices.Contains(ids, id), when)
			ids = append(ids, id)
			require.True(t, a.Member().isStartedLearner(id), when)
			require.Len(t, a.Member().replica.Servers(), 2, when)
			require.Len(t, a.Member().replica.Voters(), 1, when)
			return b
		}
		b := join("at first")

		require.NoError(t, b.Leave(t.Context(), guestCaller))
		b.end()
		b = join("after leaving")

		b.end()
		require.NoError(t, os.RemoveAll(c.config("b").DataDir))
		join("after losing its data")
	})
}

// A learner that was removed while it was down would rejoin as a voter.
func TestDeadLearnerIsNotRemoved(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		a.waitForVoters(1)
		added := &kernel.AddMember{Member: kernel.Member{ID: 2, PeerURLs: []string{"http://b:2380"}, Learner: true}}
		eventually(t, "added", func() bool { return a.Member().changeMembers(t.Context(), guestCaller, added) == nil })
		b := c.start("b", nil)
		b.mustJoin("a")
		eventually(t, "started", func() bool { return a.Member().isStartedLearner(2) })

		a.Member().SetDeadServerAfter(300 * time.Millisecond)
		b.end()
		time.Sleep(time.Minute)
		require.True(t, a.Member().isStartedLearner(2))
	})
}

// The removal commits, but the response is lost.
func TestLearnerWithUnconfirmedLeaveRecordsItsRole(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		partition := &partitioner{memory: c.memory}
		a := c.start("a", func(cfg *Config) {
			cfg.Bootstrap = true
			cfg.Replica.Observer = partition
		})
		added := &kernel.AddMember{Member: kernel.Member{ID: 2, PeerURLs: []string{"http://b:2380"}, Learner: true}}
		eventually(t, "added", func() bool { return a.Member().changeMembers(t.Context(), guestCaller, added) == nil })
		b := c.start("b", nil)
		b.mustJoin("a")
		time.Sleep(promotionTime) // afterward, the removal is the only entry left to write
		partition.armed.Store(true)
		require.ErrorIs(t, b.Leave(t.Context(), guestCaller), replica.ErrUnknown)
		require.True(t, a.Member().replica.MemberRemoved(2))
		id, err := readIdentity(b.cfg.DataDir)
		require.NoError(t, err)
		require.True(t, id.Learner)
	})
}

func TestSavedRoleFollowsPromotion(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		added := &kernel.AddMember{Member: kernel.Member{ID: 2, PeerURLs: []string{"http://b:2380"}, Learner: true}}
		eventually(t, "added", func() bool { return a.Member().changeMembers(t.Context(), guestCaller, added) == nil })
		b := c.start("b", nil)
		b.mustJoin("a")
		eventually(t, "saved as a learner", func() bool { return b.Member().identity.Get().Learner })
		require.NoError(t, a.Member().changeMembers(t.Context(), guestCaller, &kernel.PromoteMember{ID: 2}))
		eventually(t, "saved as a voter", func() bool { return !b.Member().identity.Get().Learner })
	})
}

// No member can be added while one of three voters is down, so the learner's first attempts to rejoin are rejected.
func TestWipedLearnerKeepsRoleIfRejoinIsDelayed(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		c.start("b", nil).mustJoin("a")
		voter := c.start("c", nil)
		voter.mustJoin("a")
		a.waitForVoters(3)
		added := &kernel.AddMember{Member: kernel.Member{ID: 2, PeerURLs: []string{"http://d:2380"}, Learner: true}}
		eventually(t, "added", func() bool { return a.Member().changeMembers(t.Context(), guestCaller, added) == nil })
		joins := func(cfg *Config) { cfg.RetryJoin = []string{"a:2380"} }
		learner := c.start("d", joins)
		eventually(t, "started", func() bool { return a.Member().isStartedLearner(2) })

		voter.end()
		learner.end()
		require.NoError(t, os.RemoveAll(c.config("d").DataDir))
		learner = c.start("d", joins)
		time.Sleep(promotionTime)
		require.Nil(t, learner.Member())

		c.start("c", nil)
		eventually(t, "rejoined", func() bool { return learner.Member() != nil })
		time.Sleep(promotionTime)
		require.True(t, a.Member().isStartedLearner(learner.Member().ID()))
		require.Len(t, a.Member().replica.Servers(), 4)
	})
}
