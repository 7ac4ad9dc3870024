//go:build !race || nightly

package replica

import (
	"fmt"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/internal/timing"

	"github.com/stretchr/testify/require"
)

func TestGraduallySlowerLeaderHandsOver(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		i := c.leader()
		first, second := c.live[(i+1)%3], c.live[(i+2)%3]
		for delay := 50 * time.Millisecond; delay < 4*time.Second; delay *= 2 {
			disks.set(c.live[i].cfg.Dir, delay)
			writeFor(first, 3*time.Second)
		}
		requireServes(t, first, second)
		c.eventually("the disk is named", reports(first, "the disk is"))

		term := first.Status().Term
		writeFor(first, time.Minute)
		require.Equal(t, term, first.Status().Term)
		disks.set("", 0)
	})
}

// A follower's link to the leader carries the most data, so it fails most often, whichever member leads.
func TestFlappingFollowerMovesLeadershipLessAndLessOften(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, faults, followers := newFaultyCluster(t)
		r := c.live[c.leader()]
		term := r.Status().Term
		faults.addr.Store(followers[1].cfg.Addr)
		faults.flaky.Store(r.cfg.Addr, true)
		faults.flaky.Store(followers[0].cfg.Addr, true)
		time.Sleep(20 * time.Minute)
		require.LessOrEqual(t, r.Status().Term, term+10, "with a constant hold-off, the leader changes every minute")
		requireServes(t, r, followers[0])
	})
}

// A follower that rejected its requests instead kept a lock from all clients, because its waiter was first in line.
func TestSlowFollowerServesButIsNotReady(t *testing.T) {
	for _, delay := range []time.Duration{1200 * time.Millisecond, 2500 * time.Millisecond, 4 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				disks := newSlowDisks(t)
				c := newCluster(t, 3, defaultTiming)
				lead := c.leader()
				follower := c.live[(lead+1)%3]
				c.put(follower, "/k", "v")
				disks.set(follower.cfg.Dir, delay)
				sendDuring(t, c.live[lead], follower)
				for range 60 { // the disk is idle now
					time.Sleep(time.Second / 2)
					require.ErrorIs(t, follower.Assess().NotReady, timing.ErrDiskSlow)
					require.NotZero(t, follower.Status().LeaderID)
				}
				disks.set("", 0)
				writeFor(c.live[lead], 2*delay)
				requireServes(t, follower)
				require.NoError(t, follower.Assess().NotReady)
			})
		})
	}
}

// Members that restart on slow disks elect a leader and keep it, both idle and busy. Their timeouts return to normal
// with the disks, even without writes.
func TestLeaderIsStableAfterRestartOnSlowDisks(t *testing.T) {
	for _, size := range []int{3, 5} {
		for _, delay := range []time.Duration{200 * time.Millisecond, 700 * time.Millisecond, time.Second} {
			t.Run(fmt.Sprintf("%d members/%v", size, delay), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) { testRestartOnSlowDisks(t, size, delay) })
			})
		}
	}
}

// A leader with a hung disk still has fast links. The election must nevertheless allow for the slow voters that it needs.
func TestElectionAllowsForSlowVotersThatItNeeds(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d members", size), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { testElectionWithSlowVoters(t, size) })
		})
	}
}
