package replica

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var senders = map[string]func(context.Context, *Replica) error{
	"read": func(ctx context.Context, r *Replica) error {
		_, err := r.Linearizable(ctx)
		return err
	},
	"write": func(ctx context.Context, r *Replica) error {
		_, err := r.Propose(ctx, Unprivileged(), set("/k", "v"))
		return err
	},
}

// The Kubernetes controller manager lost its leadership because a third of its requests hung on such a member. Patroni
// demoted its primary because its requests did not.
func TestCutOffMemberRejectsOnlyMarkedRequestsEarly(t *testing.T) {
	for name, send := range senders {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				lead := c.leader()
				cutOff := (lead + 1) % 3
				r := c.live[cutOff]
				c.put(r, "/k", "v")
				timeout := r.RequestTimeout()
				marked := WithEarlyRejection(t.Context())
				rejectionTime := func(ctx context.Context) time.Duration {
					began := time.Now()
					require.ErrorIs(t, send(ctx, r), ErrNoLeader)
					return time.Since(began)
				}
				for range 2 { // the second outage must not be shortened by the first
					c.memory.Cut(fmt.Sprint("n", cutOff), fmt.Sprint("n", lead))
					c.memory.Cut(fmt.Sprint("n", cutOff), fmt.Sprint("n", (lead+2)%3))
					c.eventually("there is no leader", func() bool { return r.Assessment().Leaderless })
					require.Equal(t, timeout, rejectionTime(marked), "the first request must outlast an election")
					require.Equal(t, time.Second, rejectionTime(marked))
					require.Equal(t, timeout, rejectionTime(t.Context()))

					c.memory.HealAll()
					c.eventually("requests succeed", func() bool { return send(t.Context(), r) == nil })
					time.Sleep(timeout)
				}
			})
		})
	}
}

// sendDuring sends requests through r for 40 s while the leader is kept busy. Those that start after the first 10 s must
// succeed.
func sendDuring(t *testing.T, leader, r *Replica) {
	const interval = 200 * time.Millisecond
	var requests sync.WaitGroup
	defer requests.Wait()
	requests.Go(func() { writeFor(leader, 40*time.Second) })
	for at := time.Duration(0); at < 40*time.Second; at += interval {
		for _, send := range senders {
			requests.Go(func() {
				if err := send(WithEarlyRejection(t.Context()), r); at > 10*time.Second {
					assert.NoError(t, err)
				}
			})
		}
		time.Sleep(interval)
	}
}

func TestSlowFollowerIsReadyIfNoQuorumIsFaster(t *testing.T) {
	for _, name := range []string{"all disks are slow", "the third member is down"} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				disks := newSlowDisks(t)
				c := newCluster(t, 3, defaultTiming)
				lead := c.leader()
				follower := c.live[(lead+1)%3]
				c.put(follower, "/k", "v")
				if name == "all disks are slow" {
					disks.set("", 1200*time.Millisecond)
				} else {
					c.stop((lead + 2) % 3)
					disks.set(follower.cfg.Dir, 1200*time.Millisecond)
				}
				sendDuring(t, c.live[lead], follower)
				assert.NoError(t, follower.Assess().NotReady)
				disks.set("", 0)
			})
		})
	}
}
