package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/bubble"
)

// The leader takes over the table restore of an unresponsive member. A job that only that member can run waits until it
// returns or leaves the cluster.
func TestRestoreJobIsTakenOver(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, anywhere := range []bool{true, false} {
			c := newCluster(t, 3, nil)
			c.setUp()
			c.raiseLevel()
			propose := func(r *Replica, command kernel.Command) {
				c.eventually("a command", func() bool { return r.RestoreStep(t.Context(), command) == nil })
			}
			lead := c.leader()
			other := (lead + 1) % 3
			owner := func() uint64 { return c.live[lead].Applied().Job.Member }
			propose(c.live[lead], (&kernel.RestoreJob{ID: "j"}).Next(kernel.RestoreStep{
				Member:   c.peers[other].ID,
				Anywhere: anywhere,
			}))
			<-c.live[other].OwnRestoreJob()
			c.stop(other)
			if !anywhere {
				// Wait until the member has been unresponsive long enough for a takeover.
				c.eventually("the member is silent", func() bool {
					return c.live[lead].Health().Report().Members[other].State == health.MemberFailed
				})
				report := c.live[lead].Health().Report()
				require.Contains(t, report.Message(), "is waiting for member")
				require.Equal(t, c.peers[other].ID, owner())
				c.start(other)
				<-c.live[other].OwnRestoreJob()
				c.stop(other)
				propose(c.live[lead], &kernel.RemoveMember{ID: c.peers[other].ID})
			}
			<-c.live[lead].OwnRestoreJob()
			require.Equal(t, c.peers[lead].ID, owner())
		}
	})
}
