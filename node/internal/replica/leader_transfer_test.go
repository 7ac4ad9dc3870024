package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport/peer"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// writeDuring calls action while clients write through each of the given members. Every write must succeed at the first
// attempt. Each creates a new key below dir, so it would be rejected if it were sent again after it was applied.
func writeDuring(t *testing.T, through []*Replica, dir string, action func()) {
	const clientsPerMember, writesPerClient = 4, 10
	var started, clients sync.WaitGroup
	defer clients.Wait()
	for client := range clientsPerMember * len(through) {
		started.Add(1)
		clients.Go(func() {
			for i := range writesPerClient {
				create := &kernel.KeyCommand{Op: kernel.OpCreate, Path: fmt.Sprintf("%s/%d-%d", dir, client, i)}
				result, err := through[client%len(through)].Propose(t.Context(), Unprivileged(), create)
				assert.NoError(t, err)
				assert.Nil(t, result.Err)
				if i == 0 {
					started.Done()
				}
			}
		})
	}
	started.Wait()
	action()
}

func TestLeadershipTransferFailsNoWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, nil)
		for round := range 10 {
			leader := c.live[c.leader()]
			writeDuring(t, c.live, fmt.Sprint("/", round), func() { require.NoError(t, leader.TransferLeadership(0)) })
		}
	})
}

// A leader that is removed from the member table transfers its leadership first.
func TestLeaderRemovalFailsNoWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, func(cfg *Config) {
			cfg.Fatal = func(err error) { assert.ErrorIs(t, err, ErrRemoved) }
		})
		for round := range 3 {
			lead := c.leader()
			leader := c.live[lead]
			var others []*Replica
			for _, r := range c.live {
				if r != nil && r != leader {
					others = append(others, r)
				}
			}
			writeDuring(t, others, fmt.Sprint("/", round), func() {
				result, err := leader.Propose(t.Context(), Internal(), &kernel.RemoveMember{ID: leader.cfg.ID})
				require.NoError(t, err)
				require.Nil(t, result.Err)
				require.NoError(t, others[0].AwaitRemoval(t.Context(), leader.cfg.ID))
				c.stop(lead)
			})
		}
	})
}

// The transfer starts although a write is still in flight, and fails. The leader must then accept writes again.
func TestWritesResumeAfterFailedTransfer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, logs := newClusterWithSlowLogs(t)
		lead := c.leader()
		r, down := c.live[lead], (lead+1)%3
		c.stop(down)
		time.AfterFunc(r.timing.ElectionTimeout()+time.Millisecond, logs[lead].block())
		r.batcher.expire()
		<-logs[lead].waits
		require.Error(t, r.TransferLeadership(c.peers[down].ID))
		require.Zero(t, r.batcher.pauses)
		c.put(r, "/k", "v")
	})
}

// A member that campaigns without a pre-vote follows the winner of that term without waiting for its election timeout.
func TestTransferCandidateFollowsWinnerOfSameTerm(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const electionTimeout = 10 * time.Second
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.ElectionTimeout = electionTimeout
			cfg.HeartbeatInterval = 100 * time.Millisecond
		})
		lead := c.leader()
		loser, winner := c.live[(lead+1)%3], c.live[(lead+2)%3]
		c.isolate((lead + 1) % 3)
		require.NoError(t, loser.transport.StartElection(func() bool { return true }))
		synctest.Wait() // raft responds before it raises its term
		require.NoError(t, c.live[lead].TransferLeadership(winner.cfg.ID))
		c.put(winner, "/k", "v")
		require.Equal(t, winner.raft.term(), loser.raft.term())

		c.memory.HealAll()
		time.Sleep(electionTimeout / 4)
		leader, _ := loser.Leader()
		require.Equal(t, winner.cfg.ID, leader)
	})
}

func TestLearnerIsNeverSuccessor(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		lead := c.leader()
		r, learner := c.live[lead], c.live[1-lead]
		c.propose(r, &kernel.PublishMember{ID: learner.cfg.ID}) // a member without client URLs is not promoted
		require.NoError(t, r.currentRaft().DemoteVoter(c.server(1-lead).ID, 0, 0).Error())
		c.eventually("demoted", func() bool { return !learner.Roster().IsVoter() })
		require.ErrorIs(t, r.TransferLeadership(0), members.ErrNoSuccessor)
		require.ErrorIs(t, r.TransferLeadership(learner.cfg.ID), members.ErrNoSuccessor)
		require.ErrorIs(t, r.membership.awaitConfiguration(&kernel.PromoteMember{ID: learner.cfg.ID}), ErrUnknown)

		term := r.Status().Term
		c.stop(lead)
		require.NoError(t, learner.electSoleVoter(learner.currentRaft()))
		time.Sleep(time.Second)
		require.Equal(t, term, learner.Status().Term, "the learner must not campaign")
	})
}

// slowVoter delays raft's main loop when it has stored a vote.
type slowVoter struct {
	slowLog
	delay atomic.Int64
}

func (s *slowVoter) Voted(uint64, string, bool) { time.Sleep(time.Duration(s.delay.Load())) }

// A leader is often restarted because its disk is slow. The followers must not give up on its responses meanwhile.
func TestStepDownWithSlowDiskFailsNoWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var voters [3]slowVoter
		c := newCluster(t, len(voters), func(cfg *Config) { cfg.Observer = &voters[cfg.ID-1] })
		c.memory.SetRoundTrip(4 * time.Millisecond)
		lead := c.leader()
		leader := c.live[lead]
		voters[lead].delay.Store(int64(2 * leader.timing.ElectionTimeout()))
		writeDuring(t, []*Replica{c.live[(lead+1)%3], c.live[(lead+2)%3]}, "/dir", func() {
			require.NoError(t, leader.StepDown())
			c.stop(lead)
		})
	})
}

func TestRepeatedTransferToUnreachableVoterDoesNotBlockWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		leader := c.live[lead]
		unreachable := (lead + 1) % 3
		c.isolate(unreachable)
		c.put(leader, "/k", "before")
		for range 3 {
			require.ErrorContains(t, leader.TransferLeadership(c.peers[unreachable].ID), "timeout")
			c.put(leader, "/k", "after")
		}
		c.memory.HealAll()
		time.Sleep(time.Minute) // raft's goroutines for the transfers end once the voter responds
	})
}

// Members of other releases send the term in which they were the leader.
func TestFollowerReleasesOnlyLeadersOfEarlierTerms(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		follower := c.live[(c.leader()+1)%3]
		_, term := follower.Leader()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := follower.serveRelease(ctx, peer.Caller{}, term-1)
		require.NoError(t, err)
		_, err = follower.serveRelease(ctx, peer.Caller{}, term)
		require.Error(t, err)
	})
}
