package replica

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"
	"holdfast/transport"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// slowDisks delays every sync in the directories of a cluster.
type slowDisks struct {
	dir   atomic.Value // only paths that contain this string are delayed
	delay atomic.Int64
}

// newSlowDisks must be called before the cluster starts. The disks are fast until set is called.
func newSlowDisks(t *testing.T) *slowDisks {
	d := &slowDisks{}
	d.set("", 0)
	original := durable.Do
	durable.Do = func(op, path string, do func() error) error {
		if strings.HasPrefix(op, "sync") && strings.Contains(path, d.dir.Load().(string)) {
			time.Sleep(time.Duration(d.delay.Load()))
		}
		return original(op, path, do)
	}
	t.Cleanup(func() { durable.Do = original })
	return d
}

func (d *slowDisks) set(dir string, delay time.Duration) {
	d.dir.Store(dir)
	d.delay.Store(int64(delay))
}

func defaultTiming(cfg *Config) {
	cfg.ElectionTimeout = 0
	cfg.Tick = 0
}

// reports returns a condition that holds when a member's health report contains text.
func reports(r *Replica, text string) func() bool {
	return func() bool {
		h := r.Health().Report()
		return strings.Contains(h.Message(), text)
	}
}

// requireMinimumTimeouts waits until all members have returned to the configured timeouts.
func (c *testCluster) requireMinimumTimeouts() {
	c.t.Helper()
	for _, r := range c.live {
		c.eventually("minimum timeouts", func() bool {
			rc := r.currentRaft().ReloadableConfig()
			isLeader := r.roster.IsLeader() // its HeartbeatTimeout is no timeout, and only paces the heartbeats
			return rc.ElectionTimeout == DefaultElectionTimeout && (isLeader || rc.HeartbeatTimeout == DefaultElectionTimeout)
		})
	}
}

func testRestartOnSlowDisks(t *testing.T, size int, delay time.Duration) {
	disks := newSlowDisks(t)
	c := newCluster(t, size, defaultTiming)
	for i := range size {
		c.stop(i)
	}
	disks.set("", delay)
	for i := range size {
		c.start(i)
	}
	for _, r := range c.live {
		c.put(r, "/k", "first")
	}
	term := c.live[c.leader()].Status().Term
	time.Sleep(time.Minute)
	for range 20 {
		time.Sleep(delay / 2)
		require.NotEmpty(t, c.live[0].Assessment().Warnings(), "the warning of an idle member is steady")
	}
	for _, r := range c.live {
		_, err := r.Propose(context.Background(), Unprivileged(), set("/k", "second"))
		require.NoError(t, err)
		v, err := r.Linearizable(context.Background())
		require.NoError(t, err)
		assert.Equal(t, "second", value(v, "/k"))
		assert.Equal(t, term, r.Status().Term)
		c.eventually("a warning", reports(r, "the disk is slow"))
		assert.True(t, r.Health().FreshReport().Confirmed)
	}

	disks.set("", 0)
	c.requireMinimumTimeouts()
	c.eventually("healthy", func() bool { return c.live[0].Health().Report().State == health.Healthy })
}

// A stall of all disks that outlasts a request makes the leader step down and report it. They continue afterward.
func TestClusterRecoversAfterAllDisksStall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const stall = 20 * time.Second
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming) // fails the test on a fatal error
		leader := c.live[c.leader()]
		disks.set("", stall)
		_, err := leader.Propose(context.Background(), Unprivileged(), set("/k", "1"))
		require.ErrorIs(t, err, ErrUnknown)

		c.eventually("the leader resigns", func() bool { return leader.handover.resignedTerm.Load() != 0 })
		status := leader.Status()
		assert.Equal(t, "follower", status.State)
		assert.Zero(t, status.LeaderID)
		assert.True(t, status.DiskOverdue)
		report := leader.Health().Report()
		assert.Equal(t, health.Unhealthy, report.State)
		assert.Contains(t, report.Message(), "the disk is not responding")
		leader.AwaitProgress() // the service manager must not restart the member
		_, err = leader.Propose(context.Background(), Unprivileged(), set("/k", "2"))
		require.ErrorIs(t, err, ErrNoLeader, "the write is rejected, so a client can retry it elsewhere")

		disks.set("", 0)
		time.Sleep(stall)
		for _, r := range c.live {
			c.put(r, "/k", "3")
		}
		c.requireMinimumTimeouts()
	})
}

// Clients cannot refresh their keys while the disk stalls, so that time does not count against a TTL. A single stall
// does not raise the election timeout.
func TestStallDoesNotExpireKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const stall = 20 * time.Second
		disks := newSlowDisks(t)
		c := newCluster(t, 1, defaultTiming)
		r := c.live[0]
		term := r.Status().Term
		c.propose(r, &kernel.KeyCommand{Op: kernel.OpSet, Path: "/lock", Value: "held", HasTTL: true, TTLSeconds: 10})
		disks.set("", stall)
		c.eventually("a stall", func() bool { return r.Status().DiskOverdue })
		disks.set("", 0)
		time.Sleep(stall)
		c.put(r, "/k", "1")
		assert.Equal(t, DefaultElectionTimeout, r.timing.ElectionTimeout())
		assert.Equal(t, "held", value(View{View: r.Applied()}, "/lock"))
		clock := r.Applied().Clock
		assert.WithinDuration(t, time.Now(), time.Unix(0, clock.UnixNano(clock.Now)), time.Second, "expiration times stay correct")
		c.eventually("expiry", func() bool { return value(View{View: r.Applied()}, "/lock") != "held" })
		assert.Equal(t, term, r.Status().Term, "a sole voter never yields")
	})
}

func TestStallBeforeElectionDoesNotDelayExpiry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newHungFollower(t)
		h.awaitCatchUp()
		h.eventually("it leads", func() bool {
			_ = h.follower.RequestTransfer(t.Context(), h.follower.cfg.ID) // retried
			return h.follower.roster.IsLeader()
		})
		require.Greater(t, h.follower.timing.OverdueTime(), hangTime/2)

		h.propose(h.follower, &kernel.KeyCommand{Op: kernel.OpSet, Path: "/lock", Value: "held", HasTTL: true, TTLSeconds: 2})
		time.Sleep(2*time.Second + 2*DefaultTick)
		assert.NotEqual(t, "held", value(View{View: h.follower.Applied()}, "/lock"))
	})
}

// A member whose disk stalls is not ready. The others continue without it, and report the cause.
func TestClusterContinuesWhenOneDiskStalls(t *testing.T) {
	for offset, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				disks := newSlowDisks(t)
				c := newCluster(t, 3, defaultTiming)
				i := c.leader() + offset
				stalled := c.live[i%3]
				other := c.live[(i+1)%3]
				disks.set(stalled.cfg.Dir, 25*time.Second)
				_, err := stalled.Propose(context.Background(), Unprivileged(), set("/k", "1"))
				if role == "leader" {
					require.ErrorIs(t, err, ErrUnknown)
				} else {
					require.NoError(t, err)
				}
				c.put(other, "/k", "2")
				c.eventually("a warning", reports(other, "the disk is not responding"))
				require.ErrorIs(t, stalled.Assess().NotReady, timing.ErrDiskOverdue)

				disks.set("", 0)
				c.eventually("ready", func() bool { return stalled.Assess().NotReady == nil })
				c.put(stalled, "/k", "3")
			})
		})
	}
}

// distantNetwork adds a round trip to every dial and to every request.
type distantNetwork struct {
	transport.Network
	roundTrip time.Duration
}

func (n distantNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if !wait.Sleep(ctx, n.roundTrip) {
		return nil, ctx.Err()
	}
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return distantConn{Conn: c, roundTrip: n.roundTrip}, nil
}

type distantConn struct {
	net.Conn
	roundTrip time.Duration
}

func (c distantConn) Write(b []byte) (int, error) {
	time.Sleep(c.roundTrip)
	return c.Conn.Write(b)
}

// Members that are far apart elect a leader, keep it, and replace it when it fails.
func TestClusterKeepsLeaderOnSlowNetwork(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d members", size), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, size, func(cfg *Config) {
					defaultTiming(cfg)
					cfg.Network = distantNetwork{Network: cfg.Network, roundTrip: 600 * time.Millisecond}
				})
				leader := c.leader()
				term := c.live[leader].Status().Term
				time.Sleep(time.Minute)
				for _, r := range c.live {
					_, err := r.Propose(context.Background(), Unprivileged(), set("/k", "1"))
					require.NoError(t, err)
					_, err = r.Linearizable(context.Background())
					require.NoError(t, err)
					assert.Equal(t, term, r.Status().Term)
					assert.True(t, reports(r, "the network is slow")())
				}
				c.stop(leader)
				c.put(c.live[(leader+1)%size], "/k", "2")
			})
		})
	}
}

// A slow voter that no election needs delays neither the followers' timeout nor the election that follows.
func TestSlowMinorityDoesNotIncreaseElectionTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 5, defaultTiming)
		leader := c.leader()
		slow := c.live[(leader+1)%5]
		disks.set(slow.cfg.Dir, time.Second)
		c.eventually("a slow follower", func() bool {
			c.put(c.live[leader], "/k", "1")
			time.Sleep(time.Second)
			return c.live[leader].Latency() == time.Second
		})

		c.isolate(leader)
		others := []*Replica{c.live[(leader+2)%5], c.live[(leader+3)%5], c.live[(leader+4)%5]}
		c.eventually("a new leader", func() bool {
			for _, r := range others {
				timeout := r.timing.ElectionTimeout() // read first, because a new leader allows for the slow member
				if r.roster.IsLeader() {
					return true
				}
				require.Equal(t, DefaultElectionTimeout, timeout)
			}
			return false
		})
	})
}

// Followers allow for a slow leader in their requests. They do not wait longer for its heartbeats, because they can elect
// another.
func TestSlowLeaderDoesNotIncreaseFollowerTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const delay = 400 * time.Millisecond
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		i := c.leader()
		leader, follower := c.live[i], c.live[(i+1)%3]
		disks.set(leader.cfg.Dir, delay)
		c.put(leader, "/k", "1")
		c.put(leader, "/k", "2")
		c.eventually("a slow leader", func() bool { return follower.Latency() == delay })
		assert.Equal(t, DefaultElectionTimeout, follower.Assessment().Timeouts.Follower)
		disks.set("", 0)
	})
}

func testElectionWithSlowVoters(t *testing.T, size int) {
	const hang = 2 * time.Minute
	var disks []*slowDisks
	for range size {
		disks = append(disks, newSlowDisks(t))
	}
	c := newCluster(t, size, defaultTiming)
	lead := c.leader()
	leader := c.live[lead]
	for offset := range size / 2 {
		i := (lead + 1 + offset) % size
		disks[i].set(c.live[i].cfg.Dir, time.Second)
		c.put(c.live[i], "/k", "1")
		c.put(c.live[i], "/k", "2")
		c.isolate(i)
	}
	time.Sleep(5 * time.Second)
	fast := c.live[(lead+size-1)%size]
	c.put(fast, "/k", "3") // the slow voters lack this entry, and cannot win
	disks[lead].set(leader.cfg.Dir, hang)
	leader.batcher.expire()
	c.eventually("a stall", leader.timing.Overdue)
	c.memory.HealAll()

	time.Sleep(time.Minute)
	_, err := fast.Propose(t.Context(), Unprivileged(), set("/k", "4"))
	assert.NoError(t, err)
	disks[lead].set("", 0)
	time.Sleep(hang)
}

// Elections that fail for lack of a quorum do not delay the one that follows.
func TestPartitionDoesNotIncreaseElectionTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, defaultTiming)
		c.memory.Cut("n0", "n1")
		c.memory.Cut("n0", "n2")
		c.memory.Cut("n1", "n2")
		time.Sleep(time.Minute)
		for _, r := range c.live {
			assert.Equal(t, DefaultElectionTimeout, r.timing.ElectionTimeout())
		}
		c.memory.HealAll()
		c.put(c.live[0], "/k", "1")
		c.requireMinimumTimeouts()
	})
}

// A leader that was replaced during a stall does not resign again when it is reelected.
func TestStallDoesNotEndLaterTerm(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		r := c.live[c.leader()]
		disks.set(r.cfg.Dir, 10*time.Second)
		r.batcher.expire()
		c.eventually("a stall", r.timing.Overdue)
		disks.set("", 0)
		time.Sleep(15 * time.Second)
		c.eventually("reelected", func() bool {
			_ = r.RequestTransfer(t.Context(), r.cfg.ID) // retried
			return r.batcher.isLeading()
		})
		term := r.Status().Term
		time.Sleep(3 * r.cfg.Tick)
		require.Equal(t, term, r.Status().Term)
	})
}

// The followers' disks may stall just after they have synced the entry that the leader is waiting for.
func TestSharedStallIsOnlyDelay(t *testing.T) {
	for _, size := range []int{1, 2, 3, 5} {
		t.Run(fmt.Sprintf("%d members", size), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const stall = 6 * time.Second
				disks := newSlowDisks(t)
				c := newCluster(t, size, defaultTiming)
				leader := c.live[c.leader()]
				term := leader.Status().Term
				c.propose(leader, &kernel.KeyCommand{Op: kernel.OpSet, Path: "/lock", Value: "held", HasTTL: true, TTLSeconds: 3})
				var requests sync.WaitGroup
				for _, dir := range []string{leader.cfg.Dir, ""} {
					disks.set(dir, stall)
					for _, r := range c.live {
						requests.Go(func() { assert.NoError(t, senders["write"](t.Context(), r)) })
					}
					time.Sleep(100 * time.Millisecond)
				}
				disks.set("", 0)
				requests.Wait()
				time.Sleep(leader.cfg.Tick)
				assert.Equal(t, "held", value(View{View: leader.Applied()}, "/lock"))
				assert.Equal(t, term, leader.Status().Term)
			})
		})
	}
}

// The followers have the write that was in flight, so its client receives a result.
func TestLeaderYieldsToVotersThatHaveSynced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		i := c.leader()
		leader, follower := c.live[i], c.live[(i+1)%3]
		disks.set(leader.cfg.Dir, time.Minute)
		assert.NoError(t, senders["write"](t.Context(), follower))
		assert.False(t, leader.Assess().DiskStalled, "the leader has yielded before the request timeout")
		disks.set("", 0)
		time.Sleep(2 * time.Minute)
	})
}

// The leader loses its quorum before it has a reason to resign. Its replication to one follower still waits for the sync.
func TestFormerLeaderWithHungDiskSendsNoHeartbeats(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		i := c.leader()
		leader, follower := c.live[i], c.live[(i+1)%3]
		c.stop((i + 2) % 3)
		disks.set(leader.cfg.Dir, 2*time.Minute)
		leader.currentRaft().Barrier(0)
		time.Sleep(100 * time.Millisecond)
		c.isolate(i)
		c.eventually("the leader steps down", func() bool { return !leader.roster.IsLeader() })
		c.memory.HealAll()
		time.Sleep(10 * time.Second)
		assert.Zero(t, follower.Status().LeaderID)

		c.start((i + 2) % 3)
		time.Sleep(10 * time.Second)
		assert.NoError(t, senders["write"](t.Context(), follower))
		disks.set("", 0)
		time.Sleep(4 * time.Minute)
	})
}

// raft's main loop syncs a configuration before it is sent, so no follower gets ahead.
func TestLeaderYieldsWhileRaftIsBlocked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		i := c.leader()
		leader, follower := c.live[i], c.live[(i+1)%3]
		disks.set(leader.cfg.Dir, time.Minute)
		leader.currentRaft().AddNonvoter("9", "n9:2380", 0, 0)
		c.put(follower, "/k", "v")
		assert.True(t, leader.timing.Withdrawn())
		assert.Zero(t, leader.Status().LeaderID)
		disks.set("", 0)
		time.Sleep(2 * time.Minute)
	})
}

// The stalled follower keeps its leader and responds to heartbeats, but the leader could not commit with its help.
func TestStalledFollowerDoesNotCountForMembershipChange(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		i := c.leader()
		leader, stalled, healthy := c.live[i], c.live[(i+1)%3], c.live[(i+2)%3]
		disks.set(stalled.cfg.Dir, time.Minute)
		c.put(leader, "/k", "v")
		time.Sleep(30 * time.Second)
		assert.Equal(t, leader.cfg.ID, stalled.Status().LeaderID)
		_, err := leader.Propose(t.Context(), Internal(), &kernel.RemoveMember{ID: healthy.cfg.ID})
		assert.ErrorContains(t, err, "not a quorum")
		disks.set("", 0)
		time.Sleep(time.Minute)
	})
}
