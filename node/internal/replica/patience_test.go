package replica

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/internal/forward"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var senders = map[string]func(*testing.T, *Replica) error{
	"read": func(t *testing.T, r *Replica) error {
		_, err := r.Linearizable(t.Context())
		return err
	},
	"write": func(t *testing.T, r *Replica) error {
		_, err := r.Propose(t.Context(), Unprivileged(), set("/k", "v"))
		return err
	},
}

// The Kubernetes controller manager lost its leadership because a third of its requests hung on such a member.
func TestCutOffMemberRejectsRequestsEarly(t *testing.T) {
	for name, send := range senders {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				lead := c.leader()
				cutOff := (lead + 1) % 3
				r := c.live[cutOff]
				c.put(r, "/k", "v")
				timeout := r.RequestTimeout()
				rejectionTime := func() time.Duration {
					began := time.Now()
					require.ErrorIs(t, send(t, r), ErrNoLeader)
					return time.Since(began)
				}
				for range 2 { // the second outage must not be shortened by the first
					c.memory.Cut(fmt.Sprint("n", cutOff), fmt.Sprint("n", lead))
					c.memory.Cut(fmt.Sprint("n", cutOff), fmt.Sprint("n", (lead+2)%3))
					c.eventually("there is no leader", r.Leaderless)
					require.Equal(t, timeout, rejectionTime(), "the first request must outlast an election")
					require.Equal(t, timeout/6, rejectionTime())
					require.Equal(t, timeout/6, rejectionTime())

					c.memory.HealAll()
					c.eventually("requests succeed", func() bool { return send(t, r) == nil })
					time.Sleep(timeout)
				}
			})
		})
	}
}

// sendDuring sends requests through r for 40 s while the leader is kept busy. It passes the results of those that start
// after the first 10 s to check.
func sendDuring(t *testing.T, leader, r *Replica, check func(took time.Duration, err error)) {
	const interval = 200 * time.Millisecond
	var requests sync.WaitGroup
	defer requests.Wait()
	requests.Go(func() { writeFor(leader, 40*time.Second) })
	for at := time.Duration(0); at < 40*time.Second; at += interval {
		for _, send := range senders {
			requests.Go(func() {
				began := time.Now()
				if err := send(t, r); at > 10*time.Second {
					check(time.Since(began), err)
				}
			})
		}
		time.Sleep(interval)
	}
}

// The controller manager also lost its leadership on a follower that served each request after several slow syncs.
func TestFollowerWithSlowDiskDoesNotHoldRequests(t *testing.T) {
	for _, delay := range []time.Duration{900 * time.Millisecond, 1500 * time.Millisecond, 2500 * time.Millisecond, 4 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				disks := newSlowDisks(t)
				c := newCluster(t, 3, defaultTiming)
				lead := c.leader()
				follower := c.live[(lead+1)%3]
				c.put(follower, "/k", "v")
				disks.set(follower.cfg.Dir, delay)
				sendDuring(t, c.live[lead], follower, func(took time.Duration, _ error) {
					assert.Less(t, took, 5*time.Second, "the controller manager's timeout")
				})
				_, err := follower.Propose(t.Context(), Internal(), set("/k", "internal"))
				assert.NoError(t, err, "a member must still be able to leave")
				disks.set("", 0)
				writeFor(c.live[lead], 2*delay)
				requireServes(t, follower)
			})
		})
	}
}

func TestLongSnapshotInstallDoesNotHoldRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		lead := c.leader()
		leader, follower := c.live[lead], c.live[(lead+1)%3]
		c.put(follower, "/k", "v")
		c.isolate((lead + 1) % 3)
		time.Sleep(10 * time.Second) // the link must fail, or it would buffer the next entries
		c.put(leader, "/k", "missed")
		leader.currentRaft().reconfigure(func(c *raft.Config) { c.TrailingLogs = 0 })
		require.NoError(t, leader.currentRaft().Snapshot().Error())
		time.Sleep(10 * time.Second) // a request that waits for a new link with these entries must time out
		disks.set(filepath.Join(follower.cfg.Dir, "snapshots"), time.Minute)
		c.memory.HealAll()
		c.eventually("the install begins", follower.transport.Installing)

		_, err := follower.Linearizable(t.Context()) // the first request still waits for the whole timeout
		assert.Error(t, err)
		began := time.Now() // virtual time
		_, err = follower.Linearizable(t.Context())
		assert.ErrorIs(t, err, ErrNoLeader)
		assert.Less(t, time.Since(began), follower.RequestTimeout()/2)

		disks.set("", 0)
		time.Sleep(time.Minute)
		requireServes(t, follower)
	})
}

func TestSlowFollowerServesIfNoQuorumIsFaster(t *testing.T) {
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
				sendDuring(t, c.live[lead], follower, func(_ time.Duration, err error) { assert.NoError(t, err) })
				disks.set("", 0)
			})
		})
	}
}

// If only large packets are lost, a follower needs seconds to notice that its leader does not receive its commands.
func TestUnansweredCommandCountsTowardOutage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, defaultTiming)
		lead := c.leader()
		cutOff := (lead + 1) % 3
		r := c.live[cutOff]
		c.put(r, "/k", "v")
		timeout := r.RequestTimeout()
		time.Sleep(timeout) // ends the outage of the first election

		c.memory.Cut(fmt.Sprint("n", cutOff), fmt.Sprint("n", lead))
		c.memory.Cut(fmt.Sprint("n", cutOff), fmt.Sprint("n", (lead+2)%3))
		sentAt := time.Now()
		unanswered := make(chan error, 1)
		go func() { unanswered <- senders["write"](t, r) }()
		time.Sleep(timeout / 3)
		c.stop(lead)
		c.stop((lead + 2) % 3)
		c.memory.HealAll() // the follower now sees that its link is closed
		require.ErrorIs(t, <-unanswered, forward.ErrConnectionLost)
		time.Sleep(time.Until(sentAt.Add(timeout/2 + time.Millisecond)))

		began := time.Now()
		require.ErrorIs(t, senders["write"](t, r), ErrNoLeader)
		require.Equal(t, timeout/6, time.Since(began))
	})
}

// Without writes, a follower's disk still counts as slow, also with etcd's election timeout of one second.
func TestIdleFollowerWithSlowDiskRemainsStraggler(t *testing.T) {
	for _, timeout := range []time.Duration{DefaultElectionTimeout, time.Second} {
		t.Run(timeout.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				disks := newSlowDisks(t)
				c := newCluster(t, 3, func(cfg *Config) {
					defaultTiming(cfg)
					cfg.ElectionTimeout = timeout
				})
				lead := c.leader()
				follower := c.live[(lead+1)%3]
				disks.set(follower.cfg.Dir, 3*time.Second)
				defer disks.set("", 0)
				writeFor(c.live[lead], 30*time.Second)
				for range 60 {
					time.Sleep(time.Second / 2)
					require.True(t, follower.isStraggler())
				}
			})
		})
	}
}
