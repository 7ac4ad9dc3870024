package replica

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/members"

	"github.com/stretchr/testify/require"
)

// requireHealth waits until a member's health report has the given state and contains words.
func (c *testCluster) requireHealth(r *Replica, state health.State, words string) health.Report {
	c.t.Helper()
	var h health.Report
	c.eventually(string(state), func() bool {
		h = r.Health().Report()
		return h.State == state
	})
	require.Regexp(c.t, "^"+words+"$", h.Message())
	return h
}

// Each member reports the cluster's health, and identifies the failed member.
func TestHealthIdentifiesFailedMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for _, r := range c.live {
			h := c.requireHealth(r, health.Healthy, "all 3 voters are reachable and up to date")
			require.Equal(t, 3, h.Voters())
		}
		leader := c.leader()
		first := (leader + 1) % 3
		last := (leader + 2) % 3
		silent := c.peers[last].Addr[:2]
		c.stop(last)
		for _, i := range []int{leader, first} {
			h := c.requireHealth(c.live[i], health.Degraded,
				`member `+silent+`:2380 \(`+silent+`\) has not responded for \d+ s`)
			require.True(t, h.Serves())
			require.Equal(t, health.MemberFailed, h.Members[last].State)
			require.True(t, h.Members[leader].Leader)
		}
		c.stop(leader)
		h := c.requireHealth(c.live[first], health.Unhealthy,
			`no leader for \d+ s: a quorum requires 2 of 3 voters; no response from member n\d:2380 \(n\d\) and member n\d:2380 \(n\d\)`)
		require.False(t, h.Serves())
		c.start(leader)
		c.start(last)
		c.requireHealth(c.live[leader], health.Healthy, ".*")
	})
}

// The most severe condition determines the state, and is listed first.
func TestHealthReportsMostSevereCondition(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.leader()
		r := c.live[leader]
		c.stop((leader + 1) % 3)
		c.requireHealth(r, health.Degraded, ".*")
		other := c.peers[(leader+2)%3]
		index := c.put(r, "/k", "v").LogIndex
		c.eventually("applied", func() bool { return c.live[(leader+2)%3].Status().Applied >= index })
		mine, _ := r.HistoryHashAt(index)
		require.NoError(t, r.auditor.Compare(health.HistoryHash{Index: index, Hash: mine.Hash + 1}))
		h := c.requireHealth(r, health.Inconsistent, `state mismatch between this member \(.*\) and member `+other.Addr+
			` \(n\d\) for \d+ s \(log index `+fmt.Sprint(index)+
			`\); a majority of members do not agree on the state; see docs/guides/troubleshooting.md; member .* has not responded for \d+ s`)
		require.Len(t, h.Causes, 2)
		require.NoError(t, r.auditor.Compare(mine))
		c.requireHealth(r, health.Degraded, ".*")
		r.noteConflict(errors.New("injected"))
		c.requireHealth(r, health.Inconsistent,
			`log conflict between this member \(.*\) and the leader, unresolved for 0 s: injected; .*`)
	})
}

// While a restore runs, the cluster is degraded.
func TestHealthIsDegradedDuringRestore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.raiseLevel()
		r := c.live[0]
		stage := &kernel.StageChunk{RestoreID: "r", Number: 1}
		_, err := r.Propose(t.Context(), Unprivileged(), stage)
		require.NoError(t, err)
		c.requireHealth(r, health.Degraded, "a restore is in progress: 0 keys and directories received")
		require.NoError(t, r.endRestore(t.Context(), "r"))
		c.requireHealth(r, health.Healthy, ".*")
	})
}

// A follower rejects health queries, so that queries never form a cycle.
func TestFollowerRejectsHealthQuery(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.leader()
		for i, r := range c.live {
			_, err := rawMethod("health").Call(t.Context(), r.cfg.peers(), r.cfg.Addr, nil)
			require.Equal(t, i == leader, err == nil, "%v", err)
			h := r.Health().Report()
			require.Equal(t, health.Healthy, h.State, h.Message())
		}
	})
}

// Every member shows the warnings of a follower, even if no client queries that follower.
func TestWarningsReachAllMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var warned atomic.Uint64
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.Warnings = func() []string {
				if warned.Load() == cfg.ID {
					return []string{"injected"}
				}
				return nil
			}
		})
		leader := c.leader()
		follower, other := c.live[(leader+1)%3], c.live[(leader+2)%3]
		warned.Store(follower.cfg.ID)
		c.requireHealth(other, health.Degraded, `member .*: injected`)
		c.requireHealth(follower, health.Degraded, `member [^;]*: injected`)
		warned.Store(0)
		c.requireHealth(other, health.Healthy, ".*")
	})
}

func TestMembersAreNotConfirmedBeforePromotion(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.leader()
		r, learner := c.live[leader], c.live[(leader+1)%3]
		publish := func(clientURLs ...string) { // a member without client URLs is not promoted
			command := &kernel.PublishMember{ID: learner.cfg.ID, ClientURLs: clientURLs}
			c.propose(r, command)
		}
		publish()
		require.NoError(t, r.currentRaft().DemoteVoter(members.ServerID(learner.cfg.ID), 0, 0).Error())
		c.eventually("demoted", func() bool { return !learner.Roster().IsVoter() })
		h := learner.Health().FreshReport()
		require.True(t, learner.Ready() && h.Serves())
		require.False(t, h.Confirmed)

		publish("http://c:1")
		c.eventually("promoted", learner.roster.IsVoter)
		h = learner.Health().FreshReport()
		require.True(t, h.Confirmed)

		publish() // neither a name nor client URLs, like a founding member that has just started
		require.Contains(t, new(r.Health().FreshReport()).Message(), "has not published its name yet")
	})
}

// The slow disk raises the timeouts, so its member does not count as failed. It acknowledges nothing to the new leader.
func TestSlowVoterIsReportedAsLagging(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		lead := c.leader()
		next, slow := (lead+1)%3, (lead+2)%3

		disks.set(c.live[slow].cfg.Dir, 1500*time.Millisecond)
		c.eventually("raised timeouts", func() bool {
			c.put(c.live[lead], "/k", "v")
			time.Sleep(time.Second)
			return c.live[lead].roster.ElectionTimeout() > 5*time.Second
		})
		disks.set(c.live[slow].cfg.Dir, time.Minute)
		require.NoError(t, c.live[lead].roster.TransferTo(c.server(next)))
		c.eventually("a new leader", c.live[next].roster.IsLeader)

		c.eventually("a lagging voter", func() bool {
			h := c.live[lead].Health().Report()
			return h.Members[next].Leader && h.Members[slow].State == health.MemberLagging
		})
		require.False(t, c.live[next].Replication().Contacts[c.peers[slow].ID].Healthy)
		disks.set("", 0)
	})
}

// A member has diverged if its hash differs from the majority's. Without a majority, the faulty member cannot be
// identified.
func TestAuditorDetectsDivergence(t *testing.T) {
	for _, tt := range []struct {
		name      string
		tampered  []int // members whose hash is corrupted
		auditor   int
		wrong     bool
		undecided bool
	}{
		{name: "all agree"},
		{name: "the auditor differs", tampered: []int{0}, wrong: true},
		{name: "another one differs", tampered: []int{1}},
		{name: "all differ", tampered: []int{0, 1}, auditor: 2, undecided: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				index := c.put(c.live[0], "/a", "1").LogIndex
				for i, r := range c.live {
					c.eventually("applied", func() bool { return r.state.appliedIndex.Load() >= uint64(index) })
					for _, wrong := range tt.tampered {
						if i == wrong {
							r.state.mu.Lock()
							h, _ := r.state.hashes.get(index)
							h.Hash += uint64(i) + 1
							r.state.hashes.put(h)
							r.state.mu.Unlock()
						}
					}
				}
				auditor := c.live[tt.auditor]
				mine, known := auditor.HistoryHashAt(index)
				require.True(t, known)
				err := auditor.auditor.Compare(mine)
				if tt.wrong {
					require.ErrorIs(t, err, health.ErrDiverged)
					return
				}
				require.NoError(t, err)
				require.Equal(t, tt.undecided, auditor.Status().Diverged)
			})
		})
	}
}

// The members' reports about their links to a stopped member must not outlast its return.
func TestHealthOmitsStaleLinkWarningsAfterRestart(t *testing.T) {
	for down := 10 * time.Second; down < 11*time.Second; down += 250 * time.Millisecond {
		bubble.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, defaultTiming)
			leader := c.leader()
			follower := (leader + 1) % 3
			c.stop(follower)
			time.Sleep(down)
			c.start(follower)
			for range 100 {
				time.Sleep(50 * time.Millisecond)
				require.False(t, reports(c.live[leader], "no connection to")(), down)
			}
		})
	}
}
