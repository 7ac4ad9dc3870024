package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/httpd"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func newTestBalancer() *balancer { return &balancer{members: map[string]*upstream{}} }

var threeMembers = urls{"a", "b", "c"}

// firstChoices places n requests, and counts them by member.
func firstChoices(t *testing.T, b *balancer, p placement, n int) map[string]int {
	counts := map[string]int{}
	for range n {
		members, err := b.order(threeMembers, p)
		require.NoError(t, err)
		require.Len(t, members, len(threeMembers))
		counts[members[0].url]++
	}
	return counts
}

func TestRequestsAreSpreadButLocalReadsFollowWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBalancer()
		conn := &httpd.Affinity{}
		assert.Equal(t, map[string]int{"a": 32, "b": 32, "c": 32}, firstChoices(t, b, placement{affinity: conn}, 96))
		assert.Equal(t, map[string]int{"c": 3}, firstChoices(t, b, placement{localRead: true}, 3))
		time.Sleep(followWindow)
		assert.Equal(t, map[string]int{"a": 1, "b": 1, "c": 1}, firstChoices(t, b, placement{localRead: true}, 3))
		assert.Equal(t, map[string]int{"c": 50}, firstChoices(t, b, placement{affinity: conn, localRead: true}, 50))
	})
}

// A probeScript describes how a member handles its probes. The durations repeat.
type probeScript struct {
	millis []int
	err    error
}

// scripts has one script for each of threeMembers.
type scripts [3]probeScript

func passes(millis ...int) probeScript { return probeScript{millis: millis} }

func TestMembersAreComparedByTheirProbes(t *testing.T) {
	fast := passes(1)
	leaderless := probeScript{millis: []int{1000}, err: errCannotRead}
	pausesOnce := passes(append([]int{900}, make([]int, 99)...)...)
	silent := probeScript{millis: []int{8000}, err: errTimeout}
	for name, row := range map[string]struct {
		members       scripts
		used, evicted []string
	}{
		"healthy":     {members: scripts{fast, fast, fast}, used: threeMembers},
		"regions":     {members: scripts{fast, passes(200), passes(300)}, used: threeMembers},
		"all slow":    {members: scripts{passes(4000), passes(3000), passes(5000)}, used: threeMembers},
		"slow disks":  {members: scripts{fast, passes(900, 1, 1), passes(700, 1500, 400)}, used: threeMembers},
		"one pause":   {members: scripts{fast, fast, pausesOnce}, used: threeMembers},
		"no leader":   {members: scripts{leaderless, leaderless, leaderless}, used: threeMembers},
		"no quorum":   {members: scripts{silent, silent, leaderless}, used: []string{"c"}},
		"one slow":    {members: scripts{passes(500), fast, fast}, used: []string{"b", "c"}, evicted: []string{"a"}},
		"flapping":    {members: scripts{passes(500, 1), fast, fast}, used: []string{"b", "c"}, evicted: []string{"a"}},
		"partitioned": {members: scripts{fast, leaderless, fast}, used: []string{"a", "c"}, evicted: []string{"b"}},
		"two silent":  {members: scripts{silent, silent, fast}, used: []string{"c"}, evicted: []string{"a", "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newTestBalancer()
				var streams []context.Context
				for _, m := range b.refresh(threeMembers) {
					stream, cancel := context.WithCancelCause(t.Context())
					defer b.attach(m, true /* movable */, cancel)()
					defer b.attach(m, false /* movable */, func(error) { assert.Fail(t, "a write was canceled") })()
					streams = append(streams, stream)
				}
				var probes [3]int
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer stop()
				running.Go(func() {
					b.run(ctx, threeMembers, func(m *upstream) error {
						i := slices.Index(threeMembers, m.url)
						script := row.members[i]
						time.Sleep(time.Duration(script.millis[probes[i]%len(script.millis)]) * time.Millisecond)
						probes[i]++
						return script.err
					})
				})

				time.Sleep(20 * time.Second)
				assert.Equal(t, row.used, slices.Sorted(maps.Keys(firstChoices(t, b, placement{}, 6))))
				for i, url := range threeMembers {
					assert.Equal(t, slices.Contains(row.evicted, url), streams[i].Err() != nil, url)
				}
			})
		})
	}
}
