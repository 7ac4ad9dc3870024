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
			"this member had no leader for 5s, until 2m0s ago",
			"member n1 was unreachable for 1m0s, until 10m0s ago (the longest of its last 2 outages)",
		}, describeRecentOutages([]members.Event{
			outage(unreachable(1), time.Hour, 2*time.Hour),
			outage(unreachable(1), time.Minute, 10*time.Minute),
			outage(members.Topic{Kind: members.NoLeader}, 5*time.Second, 2*time.Minute),
			outage(unreachable(1), time.Second, time.Minute),
			{Topic: unreachable(2), Time: time.Now()},
		}))
	})
}

func TestOutagesFollowReports(t *testing.T) {
	var journal members.Journal
	failed := Member{ID: 1, Name: "n1", State: MemberFailed}
	alive := func(r *Replication) Member { return Member{ID: 1, Name: "n1", State: MemberAlive, Replication: r} }
	down := []members.Topic{unreachable(1)}
	for _, step := range []struct {
		name     string
		member   Member
		noLeader bool
		ongoing  []members.Topic
	}{
		{name: "never started", member: Member{ID: 1, State: MemberFailed}},
		{name: "failed", member: failed, ongoing: down},
		{name: "leader lost", member: failed, noLeader: true, ongoing: []members.Topic{unreachable(1), {Kind: members.NoLeader}}},
		{name: "new leader", member: alive(nil), ongoing: down},
		{name: "reelected leader", member: alive(&Replication{LastContact: time.Hour}), ongoing: down},
		{name: "returned", member: alive(&Replication{})},
		{name: "failed again", member: failed, ongoing: down},
		{name: "removed", member: Member{ID: 2}},
	} {
		recordOutages(&journal, []Member{step.member}, !step.noLeader)
		var ongoing []members.Topic
		for _, e := range journal.Events() {
			if e.Ongoing() {
				ongoing = append(ongoing, e.Topic)
			}
		}
		assert.Equal(t, step.ongoing, ongoing, step.name)
	}
	assert.Len(t, journal.Events(), 3)
}
