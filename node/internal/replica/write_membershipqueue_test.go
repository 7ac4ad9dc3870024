package replica

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/request"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newRemovableCluster starts a cluster whose members can be removed. The channel receives the ID of each removed member
// that stops.
func newRemovableCluster(t *testing.T, n int) (c *testCluster, stopped chan uint64) {
	stopped = make(chan uint64, 1)
	return newCluster(t, n, func(cfg *Config) {
		fatal, id := cfg.Fatal, cfg.ID
		cfg.Fatal = func(err error) {
			if errors.Is(err, ErrRemoved) {
				stopped <- id
				return
			}
			fatal(err)
		}
	}), stopped
}

// A disk failure is still fatal while a removed member drains its requests. Otherwise raft would panic.
func TestDiskFailureAfterMemberRemovalIsFatal(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		reported := make(chan error, 2)
		c := newCluster(t, 3, func(cfg *Config) { cfg.Fatal = func(err error) { reported <- err } })
		leader := c.leader()
		removed := c.live[(leader+1)%3]
		command := &kernel.RemoveMember{ID: removed.cfg.ID}
		c.eventually("the removal is reported", func() bool {
			// Rejected until all members have responded, and again once it is applied.
			_, _ = c.live[leader].Propose(t.Context(), Unprivileged(), command)
			return len(reported) > 0
		})
		require.ErrorIs(t, <-reported, ErrRemoved)

		failure := errors.New("the disk has failed")
		removed.fatal(failure)
		require.Len(t, reported, 1)
		require.Equal(t, failure, <-reported)
	})
}

// A member is removed from the table, and another fails before the configuration changes. The removed member keeps its
// vote until the failed member returns.
func TestRemovedMemberVotesWhileNeededForQuorum(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, stopped := newRemovableCluster(t, 3)
		leader := c.leader()
		r := c.live[leader]
		removed := c.peers[(leader+1)%3]
		failed := (leader + 2) % 3
		c.stop(failed)
		c.eventually("the leader notices the failed member", func() bool {
			return !r.roster.Responsive(c.peers[failed].ID)
		})
		command, err := kernel.AppendCommand(nil, &kernel.RemoveMember{ID: removed.ID})
		require.NoError(t, err)
		inTable := make(chan error, 1)
		// Bypass the quorum check, which would reject the change.
		require.NoError(t, r.batcher.submit(proposal{
			command: command,
			done:    func(_ request.Receipt, err error) { inTable <- err },
		}))
		require.NoError(t, <-inTable)
		for range 6 { // allow several reconcile rounds
			time.Sleep(r.cfg.ElectionTimeout / 2)
			c.put(r, "/k", "1")
		}
		require.True(t, slices.ContainsFunc(r.Servers(), func(s members.Peer) bool { return s.ID == removed.ID }),
			"the removed member is still a voter")
		require.ErrorIs(t, r.AwaitRemoval(t.Context(), removed.ID), ErrUnknown)

		c.start(failed)
		select {
		case id := <-stopped:
			require.Equal(t, removed.ID, id)
		case <-time.After(testTimeout):
			t.Fatal("the removed member does not stop")
		}
		c.put(c.live[c.leader()], "/after", "1")
	})
}

// The leader is killed when a removal is in the table and not yet in the configuration. The next
// leader completes it. The removed member votes until then, and stops afterwards.
func TestNewLeaderCompletesRemoval(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, stopped := newRemovableCluster(t, 4)
		leader := c.leader()
		r, removed := c.live[leader], c.peers[(leader+1)%4]
		has := func(r *Replica) bool {
			return slices.ContainsFunc(r.Servers(), func(s members.Peer) bool { return s.ID == removed.ID })
		}

		// A malformed change is rejected by the goroutine that changes the configuration.
		held := make(chan struct{})
		release := make(chan struct{})
		require.NoError(t, r.submit(proposal{
			command: encoded(&kernel.RemoveMember{ID: 1})[:2],
			done: func(_ request.Receipt, err error) {
				assert.ErrorIs(t, err, ErrUnreadable)
				close(held)
				<-release
			},
		}))
		<-held
		command, err := kernel.AppendCommand(nil, &kernel.RemoveMember{ID: removed.ID})
		require.NoError(t, err)
		inTable := make(chan error, 1)
		require.NoError(t, r.batcher.submit(proposal{
			command: command,
			done:    func(_ request.Receipt, err error) { inTable <- err },
		}))
		require.NoError(t, <-inTable)
		require.True(t, has(r))
		go func() {
			<-r.currentRaft().stopped
			close(release)
		}()
		c.stop(leader)

		other := c.live[(leader+2)%4]
		c.eventually("the next leader removes it from the configuration", func() bool { return !has(other) })
		select {
		case id := <-stopped:
			require.Equal(t, removed.ID, id)
		case <-time.After(testTimeout):
			t.Fatal("the removed member does not stop")
		}
		c.put(other, "/after", "1")
	})
}

// A change that removes a vote is rejected even if another voter has only just failed.
func TestMembershipChangeRequiresRecentHeartbeats(t *testing.T) {
	for _, name := range []string{"update", "remove"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				leader := c.leader()
				r := c.live[leader]
				time.Sleep(time.Millisecond) // advance the synctest clock
				c.memory.Cut(fmt.Sprint("n", leader), fmt.Sprint("n", (leader+2)%3))
				for _, i := range []int{(leader + 1) % 3, leader} {
					var change kernel.Command = &kernel.RemoveMember{ID: c.peers[i].ID}
					if name == "update" {
						change = &kernel.UpdateMember{ID: c.peers[i].ID, PeerURLs: []string{"http://elsewhere:2380"}}
					}
					_, err := c.live[i].Propose(t.Context(), Unprivileged(), change)
					var rejection *kernel.Error
					require.ErrorAs(t, err, &rejection)
					require.Contains(t, rejection.Cause, "only 1 of 2 voters would be reachable")
				}
				require.ElementsMatch(t, c.peers, r.Voters())
				c.put(r, "/k", "v")
			})
		})
	}
}

// Each unsafe change occupies the queue for two election timeouts.
func TestQueuedMembershipChangeExpires(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.leader()
		c.stop((leader + 1) % 3)
		results := make(chan error, 2)
		for _, removed := range []int{leader + 2, leader + 1} {
			p := proposal{
				command: encoded(&kernel.RemoveMember{ID: c.peers[removed%3].ID}),
				done:    func(_ request.Receipt, err error) { results <- err },
			}
			require.NoError(t, c.live[leader].membership.submit(p, c.live[leader].cfg.ElectionTimeout))
		}
		require.ErrorContains(t, <-results, "not a quorum")
		require.ErrorIs(t, <-results, ErrBusy)
	})
}

// A leader that has just started has an empty state, like the leader of a cluster that is not set up yet.
func TestMembershipChangeIsCheckedBeforeLogIsReplayed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		first := c.leader() // has the longest log
		second := (first + 1) % 3
		c.stop((first + 2) % 3)
		c.stop(second)
		c.stop(first)
		followerLog := &slowLog{waits: make(chan struct{}, 1)}
		release := followerLog.block()
		c.start(first)
		c.configure = func(cfg *Config) {
			cfg.Observer = followerLog
			cfg.ElectionTimeout = time.Minute // so that the first member becomes the leader
		}
		c.start(second)
		leader := c.live[first]
		c.eventually("the first member leads", leader.batcher.isLeading)
		require.Empty(t, leader.state.view().ClusterVersion)

		result := make(chan error, 1)
		require.NoError(t, leader.submit(proposal{
			command: encoded(&kernel.RemoveMember{ID: c.peers[second].ID}),
			done:    func(_ request.Receipt, err error) { result <- err },
		}))
		synctest.Wait() // the check has seen the empty state
		release()
		require.ErrorContains(t, <-result, "only 1 of 2 voters would be reachable")
	})
}

func TestOnlyInitialMembersAreAddedDuringSetup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newStoppedCluster(t, 3, nil)
		for i := range c.live {
			c.start(i)
		}
		leader := c.live[c.leader()]
		for _, change := range []kernel.Command{
			&kernel.AddMember{Member: kernel.Member{ID: 9, PeerURLs: []string{"http://n9:2380"}}},
			&kernel.UpdateMember{ID: 1, PeerURLs: []string{"http://elsewhere:2380"}},
			&kernel.RemoveMember{ID: 1},
		} {
			_, err := leader.proposeLocally(t.Context(), encoded(change))
			require.ErrorIs(t, err, ErrNoLeader, "%T", change)
		}
		c.setUp()
	})
}
