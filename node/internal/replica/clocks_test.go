package replica

import (
	"math"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel/clustertime"
	"holdfast/node/health"
	"holdfast/node/internal/members"
	"holdfast/transport/link"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSkewBeginsAndEndsOnce(t *testing.T) {
	const ms = time.Millisecond
	id := members.ServerID(2)
	c := newPeerClocks()
	for _, step := range []struct {
		name              string
		offset, roundTrip time.Duration
		skewed, changed   bool
	}{
		{name: "slow link", offset: -5000 * ms, roundTrip: 5001 * ms},
		{name: "small offset", offset: 900 * ms},
		{name: "skew", offset: -1100 * ms, roundTrip: ms, skewed: true, changed: true},
		{name: "delayed ping", offset: -4000 * ms, roundTrip: 5000 * ms, skewed: true},
		{name: "near the threshold", offset: -950 * ms, skewed: true},
		{name: "corrected", changed: true},
		{name: "another skew", offset: -time.Minute, skewed: true, changed: true},
	} {
		clock, changed := c.observe(id, link.Sample{MinClockOffset: step.offset, RoundTrip: step.roundTrip})
		assert.Equal(t, step.skewed, clock.skewed, step.name)
		assert.Equal(t, step.changed, changed, step.name)
	}
	assert.Equal(t, -time.Minute, c.majorityOffset())
	c.servers = func() []raft.Server { return []raft.Server{{ID: members.ServerID(1)}} }
	assert.Zero(t, c.majorityOffset(), "the member was removed")
}

// newPeerClocks returns the clocks of member 1 of two, which is the leader at revision 7.
func newPeerClocks() *peerClocks {
	return &peerClocks{
		servers:  func() []raft.Server { return []raft.Server{{ID: members.ServerID(1)}, {ID: members.ServerID(2)}} },
		leader:   func() raft.ServerID { return members.ServerID(1) },
		revision: func() int64 { return 7 },
		step:     func() time.Duration { return 0 },
	}
}

func TestOnlySkewOfLeaderIsRemembered(t *testing.T) {
	for name, tt := range map[string]struct {
		leader  uint64
		ownStep time.Duration
		want    Clocks
	}{
		"slow follower":       {leader: 1},
		"slow leader":         {leader: 2, want: Clocks{Skew: time.Hour, SkewedRevision: 7}},
		"own clock corrected": {leader: 2, ownStep: -time.Hour, want: Clocks{SkewedRevision: 7}},
	} {
		bubble.Test(t, func(t *testing.T) {
			c := newPeerClocks()
			c.leader = func() raft.ServerID { return members.ServerID(tt.leader) }
			c.observe(members.ServerID(2), link.Sample{MinClockOffset: -time.Hour})
			var during, after Clocks
			c.addTo(&during)
			assert.Equal(t, Clocks{Behind: time.Hour, Skew: time.Hour, SkewedRevision: math.MaxInt64}, during, name)

			time.Sleep(clockLifetime) // member 2 is down
			c.leader = func() raft.ServerID { return members.ServerID(1) }
			c.step = func() time.Duration { return tt.ownStep }
			c.addTo(&after)
			assert.Equal(t, tt.want, after, name)
		})
	}
}

func TestSkewIsReportedButHealthy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.live[c.leader()]
		other := members.ServerID(c.peers[(c.leader()+1)%3].ID)
		time.Sleep(settleTime)
		leader.observePing(string(other), link.Sample{MinClockOffset: time.Hour})
		report := leader.Health().Report()
		assert.Equal(t, health.Healthy, report.State)
		assert.Contains(t, report.Message(), "is 1h0m0s ahead of the clock of this member")
		assert.Zero(t, leader.clocks.majorityOffset())

		time.Sleep(settleTime)
		assert.Len(t, leader.Health().Report().Causes, 1, "the next pings correct the offset")
	})
}

func TestClusterTimeOfIdleClusterIsReadFromLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		follower := (c.leader() + 1) % 3
		now := func() clustertime.Time {
			view, err := c.live[follower].Linearizable(t.Context())
			require.NoError(t, err)
			clocks, err := view.Clocks()
			require.NoError(t, err)
			assert.Less(t, clocks.Step.Abs(), time.Millisecond)
			return clocks.Now
		}
		time.Sleep(settleTime)
		before := now()
		began := time.Now()
		c.crash([]int{follower})
		time.Sleep(settleTime)
		after := now()
		assert.InDelta(t, time.Since(began).Seconds(), time.Duration(after-before).Seconds(), 0.1)
	})
}
