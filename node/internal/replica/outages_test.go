package replica

import (
	"slices"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/node/internal/members"
)

func TestSurvivorsRecordOutage(t *testing.T) {
	for name, offset := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				victim := (c.leader() + offset) % 3
				survivors := []*Replica{c.live[(victim+1)%3], c.live[(victim+2)%3]}
				for _, r := range survivors {
					go r.Health().RecordOutages()
				}
				topic := members.Topic{Kind: members.Unreachable, Member: c.peers[victim].ID}
				awaitOutage := func(what string, ongoing bool) {
					matches := func(e members.Event) bool { return e.Topic == topic && e.Ongoing() == ongoing }
					for _, r := range survivors {
						c.eventually(what, func() bool { return slices.ContainsFunc(r.Health().Events(), matches) })
					}
				}
				c.stop(victim)
				awaitOutage("the outage begins", true)
				c.start(victim)
				awaitOutage("the outage ends", false)
			})
		})
	}
}
