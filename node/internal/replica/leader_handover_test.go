package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/health"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/link"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestChooseSuccessor(t *testing.T) {
	const ms = time.Millisecond
	type roundTrips = map[uint64]time.Duration
	// connected returns the conditions of three fully connected voters with the given disks.
	connected := func(first, second, third time.Duration) map[uint64]condition {
		return map[uint64]condition{
			1: {Local: first, RoundTrips: roundTrips{2: ms, 3: ms}},
			2: {Local: second, RoundTrips: roundTrips{1: ms, 3: ms}},
			3: {Local: third, RoundTrips: roundTrips{1: ms, 2: ms}},
		}
	}
	chain := func(middle time.Duration) map[uint64]condition {
		return map[uint64]condition{1: {RoundTrips: roundTrips{2: ms}}, 2: {Local: middle, RoundTrips: roundTrips{1: ms, 3: ms}}}
	}
	afterSlowLeaders := func(disk time.Duration) map[uint64]condition {
		return map[uint64]condition{
			1: {Local: disk, RoundTrips: roundTrips{2: ms, 3: ms}},
			2: {RoundTrips: roundTrips{1: ms, 3: ms}, HoldingOff: true, PastCommitTime: 150 * ms},
			3: {RoundTrips: roundTrips{1: ms, 2: ms}, HoldingOff: true, PastCommitTime: 150 * ms},
		}
	}
	thirdIsDown := map[uint64]condition{1: {Local: time.Second, RoundTrips: roundTrips{2: ms}}, 2: {RoundTrips: roundTrips{1: ms}}}
	tests := []struct {
		name       string
		conditions map[uint64]condition
		stuck      bool
		successor  uint64
		unfit      bool
	}{
		{name: "all are fast", conditions: connected(ms, ms, ms)},
		{name: "all are slow", conditions: connected(900*ms, 500*ms, 500*ms)},
		{name: "the leader is slower, but fast enough", conditions: connected(50*ms, ms, ms)},
		{name: "the leader is slow", conditions: connected(300*ms, ms, ms), successor: 2, unfit: true},
		{name: "a quorum needs a slow voter", conditions: connected(300*ms, ms, 300*ms)},
		{name: "a quorum needs the slow leader", conditions: thirdIsDown},
		{name: "the leader is stuck", conditions: connected(ms, ms, ms), stuck: true, successor: 2, unfit: true},
		{name: "a quorum needs the stuck leader", conditions: thirdIsDown, stuck: true},
		{name: "a voter reaches more", conditions: chain(ms), successor: 2},
		{name: "a slow voter that the leader needs anyway reaches more", conditions: chain(time.Second), successor: 2},
		{name: "the leader's links flap", successor: 2, unfit: true, conditions: map[uint64]condition{
			1: {RoundTrips: roundTrips{2: ms, 3: ms}, Flapping: []uint64{2, 3}},
			2: {RoundTrips: roundTrips{1: ms, 3: ms}, Flapping: []uint64{1}},
		}},
		{name: "a follower's links flap", conditions: map[uint64]condition{
			1: {RoundTrips: roundTrips{2: ms}, Flapping: []uint64{3}},
			2: {RoundTrips: roundTrips{1: ms, 3: ms}, Flapping: []uint64{3}},
		}},
		{name: "the others were slow leaders too", conditions: map[uint64]condition{
			1: {RoundTrips: roundTrips{2: 400 * ms, 3: 400 * ms}},
			2: {RoundTrips: roundTrips{1: 400 * ms, 3: ms}, HoldingOff: true, PastCommitTime: 400 * ms},
			3: {RoundTrips: roundTrips{1: 400 * ms, 2: ms}, HoldingOff: true, PastCommitTime: 400 * ms},
		}},
		{name: "a slow disk follows the leadership", conditions: afterSlowLeaders(150 * ms)},
		{name: "the leader is much slower than the others were", conditions: afterSlowLeaders(time.Second), successor: 2, unfit: true},
		{name: "the leader is distant", successor: 2, unfit: true, conditions: map[uint64]condition{
			1: {RoundTrips: roundTrips{2: 400 * ms, 3: 400 * ms}},
			2: {RoundTrips: roundTrips{1: 400 * ms, 3: ms}},
			3: {RoundTrips: roundTrips{1: 400 * ms, 2: ms}},
		}},
	}
	for _, tt := range tests {
		c := comparison{leader: 1, voters: []members.Peer{{ID: 1}, {ID: 2}, {ID: 3}}, conditions: tt.conditions}
		v := c.choose(tt.stuck, func(d time.Duration) bool { return d > 100*ms })
		assert.Equal(t, tt.successor, v.successor, tt.name)
		assert.Equal(t, tt.unfit, v.unfit, tt.name)
	}
}

// writeFor writes through a member for some time, and ignores failures.
func writeFor(r *Replica, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		ctx, cancel := context.WithDeadline(context.Background(), end)
		_, _ = r.Propose(ctx, Unprivileged(), set("/k", "v")) // the test checks the state afterward
		cancel()
	}
}

// requireServes checks that each of the members writes and reads without waiting for a slow or failed member.
func requireServes(t *testing.T, replicas ...*Replica) {
	t.Helper()
	for _, r := range replicas {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, err := r.Propose(ctx, Unprivileged(), set("/k", "served"))
		require.NoError(t, err)
		_, err = r.Linearizable(ctx)
		require.NoError(t, err)
		cancel()
		report := r.Health().Report()
		require.True(t, report.Serves(), report.Message())
	}
}

func TestOneSlowSyncChangesNoLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := newSlowDisks(t)
		c := newCluster(t, 3, defaultTiming)
		r := c.live[c.leader()]
		term := r.Status().Term
		for range 5 {
			disks.set(r.cfg.Dir, DefaultElectionTimeout*9/10)
			c.put(r, "/k", "slow")
			disks.set("", 0)
			writeFor(r, 5*time.Second)
		}
		require.Equal(t, term, r.Status().Term)
	})
}

func TestUniformSlowdownChangesNoLeader(t *testing.T) {
	for _, delay := range []time.Duration{150 * time.Millisecond, 500 * time.Millisecond, 1200 * time.Millisecond} {
		bubble.Test(t, func(t *testing.T) {
			disks := newSlowDisks(t)
			c := newCluster(t, 3, defaultTiming)
			r := c.live[c.leader()]
			term := r.Status().Term
			disks.set("", delay)
			writeFor(r, 30*time.Second)
			disks.set("", 0)
			writeFor(r, 10*time.Second)
			require.Equal(t, term, r.Status().Term, delay)
		})
	}
}

func TestLeaderHandsOverToVoterThatReachesMore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, defaultTiming)
		i := c.leader()
		middle, far := (i+1)%3, (i+2)%3
		c.memory.Cut(fmt.Sprint("n", i), fmt.Sprint("n", far))
		time.Sleep(8 * time.Second)
		require.Equal(t, middle, c.leader())
		requireServes(t, c.live...)
		c.eventually("the link is named", reports(c.live[middle], "no connection to member "+c.peers[far].Addr))

		c.memory.HealAll()
		c.requireHealth(c.live[middle], health.Healthy, ".*")
	})
}

// faultyNetwork applies faults to the connections that a member dials, in both directions.
type faultyNetwork struct {
	transport.Network
	self   string
	faults *networkFaults
}

// networkFaults holds the faults of one member.
type networkFaults struct {
	addr atomic.Value // the member's address
	// A read or write of more than maxBytes from the member blocks forever, if maxBytes is positive.
	maxBytes atomic.Int64
	// silenced counts how often all existing connections to or from the member have gone silent.
	silenced atomic.Int64
	// noDials makes all dials by any member fail, and blocked only those to the member.
	noDials, blocked atomic.Bool
	// The member's connections to the addresses in this map break after flakyOperations reads and writes.
	flaky sync.Map
}

// flakyOperations breaks a connection that carries heartbeats within seconds, and an idle one rarely.
const flakyOperations = 40

func newFaultyCluster(t *testing.T) (c *testCluster, faults *networkFaults, followers []*Replica) {
	faults = &networkFaults{}
	faults.addr.Store("")
	c = newCluster(t, 3, func(cfg *Config) {
		defaultTiming(cfg)
		cfg.Network = faultyNetwork{Network: cfg.Network, self: cfg.Addr, faults: faults}
	})
	time.Sleep(5 * time.Second)
	i := c.leader()
	faults.addr.Store(c.peers[i].Addr)
	return c, faults, []*Replica{c.live[(i+1)%3], c.live[(i+2)%3]}
}

func (n faultyNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.faults.noDials.Load() || n.faults.blocked.Load() && n.faults.addr.Load() == addr {
		return nil, &net.DNSError{Err: "server misbehaving", Name: addr}
	}
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	c := &faultyConn{Conn: conn, n: n, remote: addr, silenced: n.faults.silenced.Load()}
	c.closed, c.close = context.WithCancel(context.Background())
	return c, nil
}

type faultyConn struct {
	net.Conn
	n        faultyNetwork
	remote   string
	silenced int64
	closed   context.Context
	close    context.CancelFunc
	// operations counts the reads and writes while the connection is flaky.
	operations atomic.Int64
}

// pass blocks until the connection is closed if data from the given sender is lost. It also closes a flaky connection.
func (c *faultyConn) pass(sender string, size int) error {
	f := c.n.faults
	addr := f.addr.Load()
	_, outbound := f.flaky.Load(c.remote)
	_, inbound := f.flaky.Load(c.n.self)
	flaky := outbound && addr == c.n.self || inbound && addr == c.remote
	if flaky && c.operations.Add(1) > flakyOperations {
		return errors.Join(net.ErrClosed, c.Close())
	}
	silent := f.silenced.Load() != c.silenced && (addr == c.remote || addr == c.n.self)
	tooLarge := addr == sender && f.maxBytes.Load() > 0 && int64(size) > f.maxBytes.Load()
	if silent || tooLarge {
		<-c.closed.Done()
		return net.ErrClosed
	}
	return nil
}

func (c *faultyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if lost := c.pass(c.remote, n); lost != nil {
		return 0, lost
	}
	return n, err
}

func (c *faultyConn) Write(p []byte) (int, error) {
	if err := c.pass(c.n.self, len(p)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

func (c *faultyConn) Close() error {
	c.close()
	return c.Conn.Close()
}

func TestSilentConnectionsAreReplaced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, faults, _ := newFaultyCluster(t)
		faults.silenced.Add(1)
		time.Sleep(5 * time.Second)
		requireServes(t, c.live...)
	})
}

func TestElectionNeedsNoDial(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, faults, followers := newFaultyCluster(t)
		faults.noDials.Store(true)
		time.Sleep(5 * time.Minute)
		c.stop(c.leader())
		time.Sleep(5 * time.Second)
		requireServes(t, followers...)
	})
}

// A member that restarts still recognizes a peer that it can no longer dial.
func TestVerificationSurvivesRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, faults, _ := newFaultyCluster(t)
		leader := c.leader()
		blocked, restarted := (leader+1)%3, (leader+2)%3
		faults.addr.Store(c.peers[blocked].Addr)
		faults.blocked.Store(true)
		c.stop(restarted)
		c.start(restarted)
		c.stop(leader)
		time.Sleep(5 * time.Second)
		requireServes(t, c.live[blocked], c.live[restarted])
	})
}

func TestLinksSurvivePartitionWhileDialsFail(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, faults, _ := newFaultyCluster(t)
		faults.noDials.Store(true)
		for i := range c.live {
			c.isolate(i)
		}
		time.Sleep(time.Minute)
		c.memory.HealAll()
		time.Sleep(5 * time.Second)
		requireServes(t, c.live...)
	})
}

// A leader is replaced whether it loses all large packets, which the handshake of a link reveals, or only messages that
// are larger than the handshake.
func TestLeaderThatLosesLargeMessagesIsReplaced(t *testing.T) {
	for maxBytes, cause := range map[int64]string{1400: link.ErrLargePackets.Error(), 20_000: ""} {
		bubble.Test(t, func(t *testing.T) {
			c, faults, followers := newFaultyCluster(t)
			leader := c.live[c.leader()]
			faults.maxBytes.Store(maxBytes)
			began := time.Now()
			_, err := leader.Propose(t.Context(), Unprivileged(), set("/large", string(make([]byte, 30_000))))
			require.ErrorIs(t, err, ErrUnknown)
			time.Sleep(15*time.Second - time.Since(began))
			requireServes(t, followers...)
			if cause != "" { // otherwise the new leader's small messages work, and there is nothing to report
				c.eventually("the cause is named", reports(followers[0], cause))
			}
		})
	}
}

// Links that are replaced immediately keep the followers from campaigning, but each failure costs their clients writes.
func TestLeaderWithFlappingLinksHandsOver(t *testing.T) {
	for _, flapping := range []int{1, 2} {
		bubble.Test(t, func(t *testing.T) {
			c, faults, followers := newFaultyCluster(t)
			leader := c.leader()
			for _, r := range followers[:flapping] {
				faults.flaky.Store(r.cfg.Addr, true)
			}
			writeFor(followers[0], 10*time.Second)
			require.NotEqual(t, leader, c.leader())
			requireServes(t, followers...)
		})
	}
}
