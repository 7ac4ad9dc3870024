package replica

import (
	"fmt"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/internal/members"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Both durations pass on the bubble's fake clock.
const (
	outageLength = 6 * time.Second
	settleTime   = 4 * time.Second
)

// crash stops members for outageLength, and restarts them with empty journals.
func (c *testCluster) crash(victims []int) {
	for _, i := range victims {
		c.stop(i)
	}
	time.Sleep(outageLength)
	for _, i := range victims {
		c.start(i)
		go c.live[i].Health().RecordOutages()
	}
}

// partition cuts members off for outageLength. To them, it looks like the failure of all others.
func (c *testCluster) partition(victims []int) {
	for _, i := range victims {
		for other := range c.live {
			c.memory.Cut(fmt.Sprint("n", i), fmt.Sprint("n", other))
		}
	}
	time.Sleep(outageLength)
	c.memory.HealAll()
}

func TestEveryMemberReportsPastOutages(t *testing.T) {
	for name, tt := range map[string]struct {
		fail    func(*testCluster, []int)
		offsets []int // of the victims, from the leader
	}{
		"follower crashes":          {fail: (*testCluster).crash, offsets: []int{1}},
		"leader crashes":            {fail: (*testCluster).crash, offsets: []int{0}},
		"both followers crash":      {fail: (*testCluster).crash, offsets: []int{1, 2}},
		"leader and follower crash": {fail: (*testCluster).crash, offsets: []int{0, 1}},
		"follower is isolated":      {fail: (*testCluster).partition, offsets: []int{1}},
		"leader is isolated":        {fail: (*testCluster).partition, offsets: []int{0}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				for _, r := range c.live {
					go r.Health().RecordOutages()
				}
				var victims []int
				var want []members.Topic
				for _, offset := range tt.offsets {
					i := (c.leader() + offset) % len(c.live)
					victims = append(victims, i)
					want = append(want, members.Topic{Kind: members.Unreachable, Member: c.peers[i].ID})
				}
				if len(victims) > 1 {
					want = append(want, members.Topic{Kind: members.NoQuorum})
				}
				time.Sleep(settleTime)
				tt.fail(c, victims)
				time.Sleep(settleTime)
				c.requireOutages(want)
			})
		})
	}
}

// requireOutages checks that all members have the same events, with one finished outage for each topic.
func (c *testCluster) requireOutages(want []members.Topic) {
	events := c.live[0].Health().Events()
	var topics []members.Topic
	for _, e := range events {
		if e.IsOutage() {
			topics = append(topics, e.Topic)
			assert.InDelta(c.t, outageLength.Seconds(), e.End.Sub(e.Time).Seconds(), 3, "%v", e)
		}
	}
	require.ElementsMatch(c.t, want, topics)
	for _, r := range c.live {
		assert.Equal(c.t, events, r.Health().Events())
		assert.Len(c.t, r.Health().Report().RecentOutages, len(want))
	}
}
