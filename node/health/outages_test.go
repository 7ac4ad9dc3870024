package health

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/node/internal/members"

	"github.com/stretchr/testify/assert"
)

func TestRecentOutagesMentionEachTopicOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outage := func(topic members.Topic, length, ago time.Duration) members.Event {
			return members.Event{Topic: topic, Name: "n1", Time: time.Now().Add(-ago - length), End: time.Now().Add(-ago)}
		}
		assert.Equal(t, []string{
			"the cluster had no quorum for 5s, until 2m0s ago",
			"member n1 was unreachable for 1m0s, until 10m0s ago (the longest of its last 2 outages)",
		}, describeRecentOutages([]members.Event{
			outage(unreachable(1), time.Hour, 2*time.Hour),
			outage(unreachable(1), time.Minute, 10*time.Minute),
			outage(members.Topic{Kind: members.NoQuorum}, 5*time.Second, 2*time.Minute),
			outage(unreachable(1), time.Second, time.Minute),
			{Topic: unreachable(2), Time: time.Now()},
		}))
	})
}
