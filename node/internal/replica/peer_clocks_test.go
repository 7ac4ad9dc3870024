package replica

import (
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/health"
	"holdfast/node/internal/members"
	"holdfast/transport/link"

	"github.com/stretchr/testify/assert"
)

func TestSkewBeginsAndEndsOnce(t *testing.T) {
	const ms = time.Millisecond
	id := members.ServerID(2)
	var c peerClocks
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
}

func TestSkewIsReportedButHealthy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.live[c.leader()]
		other := members.ServerID(c.peers[(c.leader()+1)%3].ID)
		leader.observePing(string(other), link.Sample{MinClockOffset: time.Hour})
		report := leader.Health().Report()
		assert.Equal(t, health.Healthy, report.State)
		assert.Contains(t, report.Message(), "is 1h0m0s ahead of the clock of this member")

		c.eventually("the next pings correct the offset", func() bool { return len(leader.Health().Report().Causes) == 1 })
	})
}
