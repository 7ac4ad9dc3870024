package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
)

// says waits until a member returns a health with this state and these words. The others may notice a
// change later than a test makes it.
func (c *trio) says(r *Replica, state HealthState, words string) Health {
	c.t.Helper()
	var h Health
	c.eventually(string(state), func() bool {
		h = r.Health()
		return h.State == state
	})
	require.Regexp(c.t, "^"+words+"$", h.Message())
	return h
}

// Each member knows the health of the cluster, and names who is at fault.
func TestHealth(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	for _, r := range c.live {
		h := c.says(r, Healthy, "all 3 voters are reachable and up to date")
		require.Equal(t, 3, h.Voters())
	}
	leader := c.leader()
	first, last := (leader+1)%3, (leader+2)%3
	silent := c.peers[last].Addr[:2]
	c.stop(last)
	for _, i := range []int{leader, first} {
		h := c.says(c.live[i], Degraded, `member `+silent+`:2380 \(`+silent+`\) has not responded for \d+ s`)
		require.True(t, h.Serves())
		require.Equal(t, MemberFailed, h.Members[last].State)
		require.True(t, h.Members[leader].Leader)
	}
	c.stop(leader)
	h := c.says(c.live[first], Unhealthy, `no leader for \d+ s: a quorum requires 2 of 3 voters; no response from member n\d:2380 \(n\d\) and member n\d:2380 \(n\d\)`)
	require.False(t, h.Serves())
	c.start(leader)
	c.start(last)
	c.says(c.live[leader], Healthy, ".*")
}

// The worst condition decides, and all are named, the worst first.
func TestWorstConditionDecides(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	leader := c.leader()
	r := c.live[leader]
	c.stop((leader + 1) % 3)
	c.says(r, Degraded, ".*")
	other := c.peers[(leader+2)%3]
	r.diverged.Store(&divergence{time.Now(), 7, []uint64{other.ID}})
	h := c.says(r, HealthError, `state mismatch between this member \(.*\) and member `+other.Addr+` \(n\d\) for 0 s \(log index 7\); a majority of members do not agree on the state; see docs/troubleshooting.md; member .* has not responded for \d+ s`)
	require.Len(t, h.Causes, 2)
	r.diverged.Store(nil)
	c.says(r, Degraded, ".*")
	r.logConflict(errors.New("planted"))
	c.says(r, HealthError, `log conflict between this member \(.*\) and the leader, unresolved for 0 s: planted; .*`)
}

// While a restore runs, the cluster is degraded.
func TestHealthDuringRestore(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.raiseLevel()
	r := c.live[0]
	stage := &kernel.StageChunk{RestoreID: "r", Number: 1}
	_, err := r.Propose(t.Context(), stage)
	require.NoError(t, err)
	c.says(r, Degraded, "a restore is in progress: 0 keys and directories received")
	require.NoError(t, r.endRestore(t.Context(), "r"))
	c.says(r, Healthy, ".*")
}

// A member that answers may lag. After a change of leader nothing is known yet.
func TestCheckMember(t *testing.T) {
	const timeout = 500 * time.Millisecond
	for _, tt := range []struct {
		silent, lag time.Duration
		state       MemberState
		cause       string
	}{
		{0, 0, MemberAlive, ""},
		{999 * time.Millisecond, lagTime - 1, MemberAlive, ""},
		{time.Second, 0, MemberFailed, "member n3 (10.0.0.13) has not responded for 1 s"},
		{42 * time.Second, time.Hour, MemberFailed, "member n3 (10.0.0.13) has not responded for 42 s"},
		{17 * time.Minute, 0, MemberFailed, "member n3 (10.0.0.13) has not responded for 17 min"},
		{50 * time.Hour, 0, MemberFailed, "member n3 (10.0.0.13) has not responded for 50 h"},
		{0, 7 * time.Second, MemberLagging, "member n3 (10.0.0.13) is reachable but lagging by 7 s"},
	} {
		m := MemberHealth{Name: "n3", Addr: "10.0.0.13:2380"}
		require.Equal(t, tt.cause, m.check(tt.silent, tt.lag, timeout))
		require.Equal(t, tt.state, m.State)
	}
}

// A member that does not lead refuses to speak as the leader, so that no two members ask each other.
func TestOnlyTheLeaderAnswersAsLeader(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.leader()
	for i, r := range c.live {
		answer := r.answerHealth(frame{frameAskHealth, 1, nil})
		require.Equal(t, i == leader, answer.kind == frameHealth)
		h := r.Health()
		require.Equal(t, Healthy, h.State, h.Message())
	}
}

// Every member shows the warnings of a follower, even if no client queries that follower.
func TestWarningsReachAllMembers(t *testing.T) {
	t.Parallel()
	var warned atomic.Uint64
	c := newCluster(t, 3, func(cfg *Config) {
		cfg.Warnings = func() []string {
			if warned.Load() == cfg.ID {
				return []string{"planted"}
			}
			return nil
		}
	})
	leader := c.leader()
	follower, other := c.live[(leader+1)%3], c.live[(leader+2)%3]
	warned.Store(follower.cfg.ID)
	c.says(other, Degraded, `member .*: planted`)
	c.says(follower, Degraded, `member [^;]*: planted`)
	warned.Store(0)
	c.says(other, Healthy, ".*")
}

// A learner that serves is not ready, and is not confirmed. A new voter is ready once the other voters have its promotion.
func TestLearnerIsNotReady(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.leader()
		r, learner := c.live[leader], c.live[(leader+1)%3]
		publish := func(clientURLs ...string) { // a member without client URLs is not promoted
			command := &kernel.PublishMember{ID: learner.cfg.ID, ClientURLs: clientURLs}
			c.propose(r, command)
		}
		publish()
		require.NoError(t, r.currentRaft().DemoteVoter(serverID(learner.cfg.ID), 0, 0).Error())
		c.eventually("demoted", func() bool { return !learner.Votes() })
		h := learner.FreshHealth()
		require.True(t, learner.Ready() && h.Serves())
		require.False(t, h.Confirmed)
		require.ErrorContains(t, learner.CheckVoter(&h), "not a voter yet")

		publish("http://c:1")
		c.eventually("promoted", learner.Votes)
		require.ErrorContains(t, learner.CheckVoter(&h), "has not been replicated to all voters")
		h = learner.FreshHealth()
		require.True(t, h.Confirmed)
		require.NoError(t, learner.CheckVoter(&h))

		publish() // neither a name nor client URLs, like a founding member that has just started
		require.Contains(t, strings.Join(r.confirmMembers(), "; "), "has not published its name yet")
	})
}
