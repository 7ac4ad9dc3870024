package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/logs"
	"holdfast/node/internal/members"
	"holdfast/transport"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// logBuffer captures a member's log output.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *logBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *logBuffer) contains(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.b.String(), text)
}

const (
	logStartedElection  = "starting an election"
	logHeartbeatTimeout = "heartbeat timeout reached"
)

// When the leader exits, the voter with the lowest ID campaigns immediately. If that voter is also down, the next voter
// does.
func TestLeaderExitTriggersElection(t *testing.T) {
	for _, row := range []struct {
		name    string
		members int
		down    int // number of leading successors that are down
	}{{"of three", 3, 0}, {"of five, the first successor is gone too", 5, 1}} {
		t.Run(row.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				all := map[uint64]*logBuffer{}
				c := newCluster(t, row.members, withLongTimeouts(all))
				lead := c.leader()
				successors := c.successors(lead)
				for _, i := range successors[:row.down] {
					c.stop(i)
				}
				next := successors[row.down]
				for _, l := range all { // discard the output of the initial election
					l.mu.Lock()
					l.b.Reset()
					l.mu.Unlock()
				}
				c.stop(lead)
				c.eventually("the successor leads", func() bool { return c.live[next].currentRaft().State() == raft.Leader })
				require.True(t, all[c.peers[next].ID].contains(logStartedElection))
				for id, l := range all {
					require.False(t, l.contains(logHeartbeatTimeout), "member %d", id)
				}
				c.put(c.live[next], "/k", "v")
			})
		})
	}
}

// A leader that cannot transfer its leadership resigns. A late message from an earlier term has no effect.
func TestFailedHandoverTriggersElection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := map[uint64]*logBuffer{}
		c := newCluster(t, 5, withLongTimeouts(all))
		lead := c.leader()
		leader := c.live[lead]
		term := leader.currentRaft().CurrentTerm()
		successors := c.successors(lead)
		c.stop(successors[3])
		leader.handover.handOver(t.Context(), term, verdict{successor: c.peers[successors[3]].ID, unfit: true})
		require.Equal(t, successors[0], c.leader())
		require.True(t, all[c.peers[successors[0]].ID].contains("has resigned; "+logStartedElection))

		leader.handover.resign(t.Context(), term)
		require.Equal(t, successors[0], c.leader())
		require.Equal(t, term+1, leader.currentRaft().CurrentTerm())
	})
}

// A leader that merely closes a connection remains the leader. Closing a follower's connection has no effect.
func TestClosedConnectionDoesNotTriggerElection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withLongTimeouts(map[uint64]*logBuffer{}))
		lead := c.leader()
		term := c.live[lead].currentRaft().CurrentTerm()
		for i, r := range c.live {
			r.exits.onDisconnect(c.server(lead).ID)
			r.exits.onDisconnect(c.server((i + 1) % 3).ID)
			c.eventually("the check is complete", func() bool { return r.exits.disconnects.Load() == 0 })
		}
		c.put(c.live[(lead+1)%3], "/k", "v")
		require.Equal(t, lead, c.leader())
		require.Equal(t, term, c.live[lead].currentRaft().CurrentTerm())
	})
}

func TestRestartedClusterDoesNotWaitForElectionTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withLongTimeouts(map[uint64]*logBuffer{}))
		timeout := c.live[0].cfg.ElectionTimeout
		lead := c.leader()
		term := c.live[lead].currentRaft().CurrentTerm()
		followers := c.successors(lead)
		c.stop(followers[0])
		c.start(followers[0])
		time.Sleep(timeout)
		require.Equal(t, term, c.live[lead].currentRaft().CurrentTerm(), "one restart causes no election")

		for _, i := range append(followers, lead) {
			c.stop(i)
		}
		restarted := time.Now() // virtual time
		for i := range c.live {
			c.start(i)
		}
		c.leader()
		require.Less(t, time.Since(restarted), timeout/2)
	})
}

// server returns the ID and the address of member i.
func (c *testCluster) server(i int) raft.Server {
	return raft.Server{ID: members.ServerID(c.peers[i].ID), Address: raft.ServerAddress(c.peers[i].Addr)}
}

// successors returns the members other than the leader, sorted by ID.
func (c *testCluster) successors(lead int) (list []int) {
	for i := range c.live {
		if i != lead {
			list = append(list, i)
		}
	}
	return list
}

// withLongTimeouts sets election timeouts that never expire during a test, and captures the members' logs.
func withLongTimeouts(all map[uint64]*logBuffer) func(*Config) {
	return func(cfg *Config) {
		cfg.ElectionTimeout = 2 * time.Second
		all[cfg.ID] = new(logBuffer)
		cfg.Log = logs.New(logs.Options{Output: all[cfg.ID], Level: hclog.Debug})
	}
}

// A slow successor does not depose a newly elected leader.
func TestSlowVoterDoesNotDeposeNewLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withLongTimeouts(map[uint64]*logBuffer{}))
		lead := c.leader()
		successors := c.successors(lead)
		first, second := c.live[successors[0]], c.live[successors[1]]
		requested := make(chan struct{})
		var once sync.Once
		second.currentRaft().RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
			if _, ok := o.Data.(raft.RequestVoteRequest); ok {
				once.Do(func() {
					close(requested)
					// Simulate a sync longer than CandidateDelay, but well below raftrpc.DefaultVoteTimeout.
					time.Sleep(second.exits.timing.Current().Timeouts.Candidate * 5 / 4)
				})
			}
			return false
		}))
		c.stop(lead)
		<-requested
		c.eventually("elected", func() bool { return first.currentRaft().State() == raft.Leader })
		term := first.currentRaft().CurrentTerm()
		c.eventually("the second successor is done", func() bool { return second.exits.disconnects.Load() == 0 })
		c.put(second, "/k", "v")
		require.Equal(t, raft.Leader, first.currentRaft().State())
		require.Equal(t, term, first.currentRaft().CurrentTerm())
	})
}

// If a lagging successor loses its election, the next voter is elected without a timeout.
func TestLaggingVoterDoesNotDelayElectionAfterLeaderExit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := map[uint64]*logBuffer{}
		c := newCluster(t, 3, withLongTimeouts(all))
		lead := c.leader()
		successors := c.successors(lead)
		c.memory.Cut(fmt.Sprintf("n%d", lead), fmt.Sprintf("n%d", successors[0]))
		c.put(c.live[lead], "/k", "v")
		for _, l := range all {
			l.mu.Lock()
			l.b.Reset()
			l.mu.Unlock()
		}
		c.stop(lead)
		c.memory.HealAll() // in-flight messages may or may not arrive
		next := c.leader()
		require.True(t, all[c.peers[next].ID].contains(logStartedElection))
		for _, i := range successors {
			require.False(t, all[c.peers[i].ID].contains(logHeartbeatTimeout), "member %d", i)
		}
	})
}

// A vote request from a lagging successor makes raft forget the leader. A voter that notices the exit only afterwards
// still campaigns.
func TestVoterCampaignsIfVoteRequestPrecedesDisconnect(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := map[uint64]*logBuffer{}
		c := newCluster(t, 3, withLongTimeouts(all))
		lead := c.leader()
		term := c.live[lead].currentRaft().CurrentTerm()
		successors := c.successors(lead)
		lagging, upToDate := successors[0], successors[1]
		c.memory.Cut(fmt.Sprint("n", lead), fmt.Sprint("n", lagging))
		c.put(c.live[lead], "/k", "v")
		c.isolate(lead)
		c.stop(lead)

		require.NoError(t, c.live[lagging].roster.Transport.StartElection(func() bool { return true }))
		c.eventually("the vote request arrives", func() bool { return c.live[upToDate].currentRaft().CurrentTerm() > term })
		c.memory.HealAll()
		require.Equal(t, upToDate, c.leader())
		require.True(t, all[c.peers[upToDate].ID].contains(logStartedElection))
	})
}

// A partitioned voter may have missed an election. If it campaigned without a pre-vote, it would depose the new leader.
func TestPartitionedVoterIgnoresDisconnect(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		partitioned := c.successors(lead)[0]
		r := c.live[partitioned]
		c.isolate(partitioned)
		c.eventually("the voter times out", func() bool { return r.currentRaft().State() == raft.Candidate })
		r.exits.onDisconnect(c.server(lead).ID)
		require.Zero(t, r.exits.disconnects.Load())
	})
}

// The leader closes a connection, and exits after the resulting check has dialed it for the last time.
func TestLeaderExitIsDetectedDuringEarlierCheck(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := map[uint64]*logBuffer{}
		c := newCluster(t, 3, withLongTimeouts(all))
		lead := c.leader()
		for _, i := range c.successors(lead) {
			c.live[i].exits.onDisconnect(c.server(lead).ID)
		}
		time.Sleep(c.live[lead].Assessment().Timeouts.Candidate)
		for _, i := range c.successors(lead) {
			require.NotZero(t, c.live[i].exits.disconnects.Load(), "the check is still in progress")
		}
		c.stop(lead)
		require.True(t, all[c.peers[c.leader()].ID].contains(logStartedElection))
	})
}

// unreachable is a network on which connections to one address time out.
type unreachable struct {
	transport.Network
	addr *atomic.Pointer[string]
}

func (n unreachable) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if a := n.addr.Load(); a != nil && *a == addr {
		return nil, errors.New("no route to host")
	}
	return n.Network.Dial(ctx, addr)
}

// A connection timeout does not prove that the leader has exited.
func TestDialTimeoutDoesNotTriggerElection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var addr atomic.Pointer[string]
		c := newCluster(t, 3, func(cfg *Config) {
			withLongTimeouts(map[uint64]*logBuffer{})(cfg)
			cfg.Network = unreachable{Network: cfg.Network, addr: &addr}
		})
		lead := c.leader()
		term := c.live[lead].currentRaft().CurrentTerm()
		addr.Store(&c.peers[lead].Addr)
		for _, i := range c.successors(lead) {
			c.live[i].exits.onDisconnect(c.server(lead).ID)
			c.eventually("the check is complete", func() bool { return c.live[i].exits.disconnects.Load() == 0 })
		}
		addr.Store(nil)
		c.put(c.live[lead], "/k", "v")
		require.Equal(t, term, c.live[lead].currentRaft().CurrentTerm())
	})
}

// closeTracker wraps a member's network, and counts the connections closed while its peer port is still listening.
type closeTracker struct {
	transport.Network
	mux      *transport.Mux
	stopping *atomic.Bool
	early    *atomic.Int32
	mu       *sync.Mutex // keeps one check from finding the listener of another
}

type closeTrackerConn struct {
	net.Conn
	n closeTracker
}

func (n closeTracker) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return closeTrackerConn{Conn: c, n: n}, nil
}

func (c closeTrackerConn) Close() error {
	if c.n.stopping.Load() {
		c.n.mu.Lock()
		defer c.n.mu.Unlock()
		if l, err := c.n.Listen(c.n.mux.Addr().String()); err != nil {
			c.n.early.Add(1)
		} else {
			_ = l.Close()
		}
	}
	return c.Conn.Close()
}

// A stopping leader closes its listener before its connections, so that voters detect the exit regardless of how long
// shutdown takes.
func TestLeaderClosesListenerBeforeConnections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var stopping [3]atomic.Bool
		var early atomic.Int32
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.Network = closeTracker{
				Network:  cfg.Network,
				mux:      cfg.Mux,
				stopping: &stopping[cfg.ID-1],
				early:    &early,
				mu:       new(sync.Mutex),
			}
		})
		time.Sleep(5 * time.Second) // until the redundant links of the start are closed
		lead := c.leader()
		stopping[lead].Store(true)
		c.stop(lead)
		require.Zero(t, early.Load())
	})
}
