package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/replica"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type runningServer struct {
	*Manager
	t    *testing.T
	log  *logBuffer
	stop context.CancelFunc
	done chan struct{}
	once sync.Once
}

// start starts a server, which becomes a member once a cluster adds it.
func (c *fixture) start(name string, change func(*Config)) *runningServer {
	c.t.Helper()
	cfg := c.config(name)
	log := &logBuffer{}
	cfg.Log = logs.New(logs.Options{Output: log})
	if change != nil {
		change(&cfg)
	}
	a, err := StartManager(context.Background(), cfg)
	require.NoError(c.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	r := &runningServer{Manager: a, t: c.t, log: log, stop: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		_, err := a.Wait(ctx)
		assert.NoError(c.t, err)
	}()
	c.t.Cleanup(r.end)
	return r
}

func (r *runningServer) end() {
	r.once.Do(func() {
		r.stop()
		<-r.done
		assert.NoError(r.t, r.Close())
	})
}

// first starts a server with --bootstrap.
func (c *fixture) first(name string) *runningServer {
	return c.start(name, func(cfg *Config) { cfg.Bootstrap = true })
}

func (r *runningServer) mustJoin(other string) {
	r.t.Helper()
	require.NoError(r.t, r.Join(context.Background(), guestCaller, other, Credential{}))
}

// waitForVoters waits until the cluster has count voters.
func (r *runningServer) waitForVoters(count int) {
	r.t.Helper()
	eventually(r.t, fmt.Sprintf("%d voters", count), func() bool {
		m := r.Member()
		return m != nil && len(m.replica.Voters()) == count && m.replica.Ready()
	})
}

func (r *runningServer) read(path string) string {
	r.t.Helper()
	v, err := r.Member().replica.Linearizable(context.Background())
	require.NoError(r.t, err)
	n, failure := v.Get(path)
	require.Nil(r.t, failure, path)
	return n.Value
}

// A join works in either direction, and the new server is a voter when Join returns.
func TestJoinCanBeInitiatedByNewOrExistingServer(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		require.Nil(t, b.Member())
		eventually(t, "b says that it is alone", func() bool { return b.log.contains("no known peers") })
		put(t, a.Member(), "/x", "1")
		b.mustJoin("a")
		require.Len(t, a.Member().replica.Voters(), 2)
		a.mustJoin("d")
		require.Len(t, a.Member().replica.Voters(), 3)
		d.waitForVoters(3)
		require.Equal(t, "1", d.read("/x"))
		require.True(t, a.log.contains("added peer b:2380 (b"))
		require.True(t, a.log.contains("3 or 5 servers are recommended"))
		for _, n := range d.Nodes() {
			require.Equal(t, Alive, n.Status)
			require.Equal(t, a.Self().Lineage, n.Lineage)
		}
	})
}

// Idle servers that are connected to each other are all added when one of them joins a cluster.
func TestConnectedIdleServersJoinTogether(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		b := c.start("b", nil)
		d := c.start("d", nil)
		b.mustJoin("d")
		a := c.first("a")
		d.mustJoin("a")
		for _, r := range []*runningServer{a, b, d} {
			r.waitForVoters(3)
		}
	})
}

// The cluster keeps running after its leader leaves. The restarted server keeps its old data, and rejoins as a new
// member.
func TestLeaderLeavesAndRejoinsAsNewMember(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		put(t, a.Member(), "/x", "1")
		old := a.Member().ID()
		require.NoError(t, a.Leave(context.Background(), guestCaller))
		<-a.Done()
		a.end()
		b.waitForVoters(2)
		put(t, b.Member(), "/y", "2")
		require.Equal(t, Left, b.Nodes()[0].Status)

		a = c.first("a") // a leftover --bootstrap flag is ignored
		eventually(t, "a waits", func() bool {
			return a.log.contains("has left its cluster") && a.log.contains("--bootstrap is ignored")
		})
		require.Nil(t, a.Member())
		require.Contains(t, files(t, filepath.Join(c.dir, "a")), "member/log")
		a.mustJoin("d")
		a.waitForVoters(3)
		require.NotEqual(t, old, a.Member().ID())
		require.Equal(t, "2", a.read("/y"))
		for _, r := range []*runningServer{b, d} {
			require.True(t, r.Member().replica.MemberRemoved(old))
		}
	})
}

// Servers that have left do not bootstrap over their old data. If they join another cluster, the old data remains
// recoverable.
func TestLeavePreservesData(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		a.mustJoin("b")
		put(t, a.Member(), "/old", "1")
		require.NoError(t, b.Leave(context.Background(), guestCaller))
		b.end()
		_, err := OpenRecovery(context.Background(), filepath.Join(c.dir, "b"), c.memory.Host("shell"), os.Stderr)
		require.ErrorIs(t, err, ErrMajority)
		require.ErrorContains(t, err, "a:2380); "+adviceDrill+"; only if this is not a copy, start this server and rejoin the cluster")
		a.end()

		b = c.start("b", func(cfg *Config) { cfg.BootstrapExpect = 1 })
		require.True(t, b.log.contains("--bootstrap-expect are ignored"))
		x := c.first("x")
		put(t, x.Member(), "/new", "2")
		x.mustJoin("b")
		x.waitForVoters(2)
		require.Equal(t, "2", x.read("/new"))
		b.end()

		// Simulate a crash before any new data reaches the disk.
		require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "b", memberDir)))
		b = c.first("b")
		require.True(t, b.log.contains("--bootstrap-expect are ignored"))
		b.end()

		kept, err := filepath.Glob(filepath.Join(c.dir, "b", leftPrefix+"*"))
		require.NoError(t, err)
		require.Len(t, kept, 1)
		r, err := OpenRecovery(context.Background(), kept[0], c.memory.Host("shell"), os.Stderr)
		require.NoError(t, err)
		require.True(t, r.Left)
		require.NoError(t, r.Run())
		require.NoError(t, r.Close())
		back := c.start("y", func(cfg *Config) { cfg.DataDir = kept[0] })
		back.waitForVoters(1)
		require.Equal(t, "1", back.read("/old"))
	})
}

// A leave that would lose quorum is rejected. The server stops but remains a member, and restarts without a join.
func TestLeaveIsRejectedIfQuorumWouldBeLost(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		a.mustJoin("b")
		put(t, a.Member(), "/x", "1")
		b.end() // crash, not yet detected by the other members
		// Let b's last response age, so that the leader does not propose the removal.
		time.Sleep(time.Millisecond)
		err := a.Leave(context.Background(), guestCaller)
		require.ErrorIs(t, err, ErrStillMember)
		require.ErrorContains(t, err, "a quorum")
		<-a.Done()
		a.end()
		a = c.start("a", nil)
		b = c.start("b", nil)
		a.waitForVoters(2)
		require.NoError(t, b.Leave(context.Background(), guestCaller))
		a.waitForVoters(1)
		err = a.Leave(context.Background(), guestCaller)
		require.ErrorIs(t, err, ErrStillMember)
		require.ErrorContains(t, err, "the only voter")
		a.end()
		a = c.start("a", nil)
		a.waitForVoters(1)
		require.Equal(t, "1", a.read("/x"))
	})
}

// Two clusters never merge, in either direction. The server can join once its raft/ is deleted.
func TestClustersDoNotMerge(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		x := c.first("x")
		a.mustJoin("b")
		put(t, a.Member(), "/a", "1")
		put(t, x.Member(), "/x", "2")
		for _, try := range []struct {
			from *runningServer
			to   string
		}{{a, "x"}, {x, "a"}, {b, "x"}} {
			err := try.from.Join(context.Background(), guestCaller, try.to, Credential{})
			require.ErrorIs(t, err, ErrTwoClusters)
			require.ErrorContains(t, err, "remove member/")
		}
		require.Equal(t, "1", b.read("/a"))
		require.Equal(t, "2", x.read("/x"))
		x.end()
		require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "x", memberDir)))
		x = c.start("x", nil)
		x.mustJoin("b")
		x.waitForVoters(3)
		require.Equal(t, "1", x.read("/a"))
	})
}

// A server that has lost its disk replaces its old member, but cannot replace a member that is still responding.
func TestWipedServerIsReplaced(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		old := d.Member().ID()
		_, err := a.Member().admit(context.Background(), guestCaller, a.querier, "d:2380", 7)
		require.ErrorContains(t, err, "responded at this address")
		d.end()
		require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "d")))
		d = c.start("d", nil)
		d.mustJoin("b")
		d.waitForVoters(3)
		require.True(t, b.Member().replica.MemberRemoved(old))
	})
}

func tableOf(r *runningServer) []kernel.Member {
	table, _, _ := r.Member().replica.Cluster()
	return table
}

// ForceLeave removes only unresponsive nodes.
func TestForceLeaveRemovesOnlyUnresponsiveNodes(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		ctx := context.Background()
		require.ErrorIs(t, b.ForceLeave(ctx, guestCaller, "nobody", false), ErrNoNode)
		err := b.ForceLeave(ctx, guestCaller, "d", false)
		require.ErrorIs(t, err, ErrAlive)
		require.ErrorContains(t, err, "run 'holdfast leave --endpoints URL' with its client URL")
		id := d.Member().ID()
		d.end()
		eventually(t, "the leader misses d", func() bool { return !a.Member().replica.Roster().Responsive(id) })
		require.NoError(t, b.ForceLeave(ctx, guestCaller, formatID(id), false))
		a.waitForVoters(2)
		require.Equal(t, Left, b.Nodes()[2].Status)
		require.NoError(t, b.ForceLeave(ctx, guestCaller, "d:2380", true), "a second time")
	})
}

// A member that has moved is listed once, and cannot be removed by its old address.
func TestForceLeaveRejectsOldAddressOfMovedMember(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		b.end()
		b = c.start("b2", func(cfg *Config) {
			cfg.Name = "b"
			cfg.DataDir = filepath.Join(c.dir, "b")
		})
		b.mustJoin("a")
		for _, queried := range []*runningServer{a, d} {
			eventually(t, "one line for b", func() bool {
				nodes := queried.Nodes()
				return len(nodes) == 3 && nodes[1].PeerAddr == "b2:2380" && nodes[1].Status == Alive
			})
		}
		require.ErrorIs(t, d.ForceLeave(context.Background(), guestCaller, "b", false), ErrAlive)
		require.ErrorIs(t, d.ForceLeave(context.Background(), guestCaller, "b:2380", true), ErrNoNode)
		a.waitForVoters(3)
	})
}

// A member that was removed while it was down reports the removal, and then waits for a join.
func TestRemovedServerRestartsWithoutCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		id := d.Member().ID()
		d.end()
		eventually(t, "the leader misses d", func() bool { return !a.Member().replica.Roster().Responsive(id) })
		require.NoError(t, b.ForceLeave(context.Background(), guestCaller, "d", false))
		fatal := make(chan error, 1)
		d = c.start("d", func(cfg *Config) { cfg.Fatal = func(err error) { fatal <- err } })
		err := <-fatal
		require.ErrorIs(t, err, replica.ErrRemoved)
		require.ErrorContains(t, err, "run 'holdfast join --endpoints http")
		d.end()
		d = c.start("d", nil)
		require.Nil(t, d.Member())
		d.mustJoin("a")
		d.waitForVoters(3)
	})
}

// A failed start unlocks the data directory.
func TestFailedStartUnlocksDataDir(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.config("a")
		cfg.StartGossip = func(GossipConfig) (Gossip, error) {
			var none *gossipNode // typed nil
			return none, os.ErrPermission
		}
		for _, cfg.Bootstrap = range []bool{false, true} {
			_, err := StartManager(context.Background(), cfg)
			require.ErrorIs(t, err, os.ErrPermission)
		}
		c.start("a", nil)
	})
}

// Two calls to Leave perform one removal and return the same result.
func TestLeaveIsIdempotent(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		a.mustJoin("b")
		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() { assert.NoError(t, a.Leave(context.Background(), guestCaller)) })
		}
		wg.Wait()
		b.waitForVoters(1)
	})
}

// A server with --join fails to start if no address responds. Otherwise startup completes before the server is added.
func TestStartFailsIfNoJoinAddressResponds(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.config("b")
		cfg.Join = []string{"nobody:2380", "a:2380"}
		_, err := StartManager(context.Background(), cfg)
		require.ErrorContains(t, err, "--retry-join")
		c.first("a")
		begun := time.Now()
		b := c.start("b", func(cfg *Config) { cfg.Join = []string{"nobody:2380", "a:2380"} })
		require.Less(t, time.Since(begun), joinTimeout)
		b.waitForVoters(2)
	})
}

// The leader removes a server that stays unreachable, unless the removal would lose quorum.
func TestDeadServerIsRemoved(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		impatient := func(cfg *Config) { cfg.DeadServerAfter = 300 * time.Millisecond }
		a := c.start("a", func(cfg *Config) { cfg.Bootstrap = true; impatient(cfg) })
		b := c.start("b", impatient)
		d := c.start("d", impatient)
		a.mustJoin("b")
		a.mustJoin("d")
		d.end()
		for _, r := range []*runningServer{a, b} {
			eventually(t, "the dead server is removed", func() bool { return len(r.Member().replica.Servers()) == 2 })
		}
		eventually(t, "the removal is logged", func() bool {
			return a.log.contains("removed d (member") || b.log.contains("removed d (member")
		})
		put(t, a.Member(), "/x", "1")
	})
}

// The longest delay applies, but not that of the failed server itself.
func TestDeadServerIsRemovedOnlyIfRespondingMembersAgree(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		const delay = 300 * time.Millisecond
		a := c.start("a", func(cfg *Config) {
			cfg.Bootstrap = true
			cfg.DeadServerAfter = delay
		})
		b := c.start("b", func(*Config) {})
		d := c.start("d", func(*Config) {})
		a.mustJoin("b")
		a.mustJoin("d")
		d.end()
		time.Sleep(100 * delay)
		require.Len(t, a.Member().replica.Servers(), 3)

		b.Member().SetDeadServerAfter(delay)
		eventually(t, "the dead server is removed", func() bool { return len(a.Member().replica.Servers()) == 2 })
	})
}

// A leader cannot know whether a server responded to another leader, however briefly that one led.
func TestDeadServerTimeoutRestartsInEachTerm(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		const limit = 10 * time.Second
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		a.Member().SetDeadServerAfter(limit)
		b.Member().SetDeadServerAfter(limit)
		time.Sleep(2 * settingsInterval)
		d.end()
		time.Sleep(limit * 3 / 4)
		for _, next := range []*Member{b.Member(), a.Member()} {
			require.NoError(t, next.replica.RequestTransfer(t.Context(), next.id))
			eventually(t, "the transfer completes", next.replica.Roster().IsLeader)
			put(t, next, "/x", "1")
		}
		time.Sleep(limit * 3 / 4)
		require.Len(t, a.Member().replica.Servers(), 3)
		time.Sleep(limit / 2)
		require.Len(t, a.Member().replica.Servers(), 2)
	})
}

// A restarted member without a leader does not falsely report a successful removal.
func TestForceLeaveFailsWithoutLeader(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		a.mustJoin("b")
		a.end()
		b.end()
		a = c.start("a", nil)
		require.Error(t, a.ForceLeave(t.Context(), guestCaller, "b:2380", false))
	})
}

// partitioner is a replica.Observer that, once it is armed, separates a and b before the next entry is stored.
type partitioner struct {
	memory *transporttest.Memory
	armed  atomic.Bool
}

func (p *partitioner) Synced(uint64)              {}
func (p *partitioner) Reading() func(_, _ uint64) { return func(_, _ uint64) {} }

func (p *partitioner) ChangingMembers(kernel.MemberChange) func() { return func() {} }

func (p *partitioner) Storing(_, _, _ uint64) {
	if p.armed.Load() {
		p.memory.Cut("a", "b")
	}
}

func (*partitioner) Applied(replica.AppliedState)          {}
func (*partitioner) Role(string, uint64)                   {}
func (*partitioner) Voted(uint64, string, bool)            {}
func (*partitioner) Configured(replica.ConfigurationState) {}
func (*partitioner) Reached(replica.Probe)                 {}

// A removal that was proposed may commit later, so it must not be reported as rejected.
func TestUnconfirmedLeaveReportsUnknownOutcome(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		partition := &partitioner{memory: c.memory}
		a := c.start("a", func(cfg *Config) {
			cfg.Bootstrap = true
			cfg.Replica.Observer = partition
		})
		c.start("b", nil)
		a.mustJoin("b")
		a.waitForVoters(2)
		time.Sleep(promotionTime) // afterward, the removal is the only entry left to write
		partition.armed.Store(true)
		err := a.Leave(context.Background(), guestCaller)
		require.ErrorIs(t, err, replica.ErrUnknown)
		require.NotErrorIs(t, err, ErrStillMember)
	})
}

func TestLeaveIsRepeatedIfRequestIsLost(t *testing.T) {
	for _, others := range [][]string{{"b", "c"}, {"b"}} {
		runTest(t, func(t *testing.T, c *fixture) {
			a := c.first("a")
			for _, name := range others {
				c.start(name, nil)
				a.mustJoin(name)
			}
			d := c.start("d", nil)
			a.mustJoin("d")
			d.waitForVoters(len(others) + 2)
			put(t, d.Member(), "/x", "1") // opens the connection to the leader
			c.memory.CutOneWay("d", "a")
			began := time.Now()
			left := make(chan error)
			go func() { left <- d.Leave(t.Context(), guestCaller) }()
			synctest.Wait()
			a.end()
			c.memory.HealAll()

			if keepsQuorum := len(others) > 1; keepsQuorum {
				require.NoError(t, <-left)
				return
			}
			require.ErrorIs(t, <-left, replica.ErrUnknown)
			require.Less(t, time.Since(began), leaveTimeout, "the new leader has rejected the removal")
		})
	}
}

// A server that has lost its data is removed and then added again. The members are not confirmed in between.
func TestHealthIsUnconfirmedWhileMemberIsReplaced(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		b.mustJoin("a")
		d.mustJoin("a")
		a.enableAuth() // pauses the replacement
		lost := d.Member().ID()
		d.end()
		require.NoError(t, os.RemoveAll(c.config("d").DataDir))
		d = c.start("d", joining("a:2380", Credential{}))
		d.awaitsConsent()
		require.NoError(t, a.RemoveMember(t.Context(), rootCaller, lost))
		for _, s := range []*runningServer{a, b} {
			eventually(t, "the removal", func() bool { return s.Member().replica.Health().FreshReport().Confirmed })
			report := s.FreshHealth()
			require.False(t, report.Confirmed)
			require.Contains(t, report.Message(), "is waiting to join the cluster")
		}

		require.NoError(t, a.Join(t.Context(), rootCaller, "d", Credential{}))
		eventually(t, "the replacement", func() bool { return b.FreshHealth().Confirmed })
		require.Len(t, b.Member().replica.Voters(), 3)
	})
}

// Separate outages do not add up, and a member that has never started is not dead.
func TestDeadServerTimeoutCountsOnlyCurrentOutage(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		const limit = 8 * time.Second
		a := c.first("a")
		b := c.start("b", nil)
		a.mustJoin("b")
		c.start("d", nil).mustJoin("a")
		added := &kernel.AddMember{Member: kernel.Member{ID: 4, PeerURLs: []string{"http://e:2380"}}}
		require.NoError(t, a.Member().changeMembers(t.Context(), guestCaller, added))
		a.Member().SetDeadServerAfter(limit)
		for range 2 {
			b.end()
			time.Sleep(limit * 3 / 4)
			require.Len(t, tableOf(a), 4)
			b = c.start("b", nil)
			b.waitForVoters(3)
			time.Sleep(2 * memberInterval)
		}
	})
}

// A recovered cluster has the same ID but a new lineage. A new member has no lineage yet.
func TestClustersWithDifferentLineagesDoNotMerge(t *testing.T) {
	original := []Node{{}, {Cluster: 1, Lineage: kernel.Lineage{1}}}
	recovered := Node{Cluster: 1, Lineage: kernel.Lineage{2}}
	require.ErrorIs(t, checkMerge(original, []Node{{}, recovered}), ErrTwoClusters)
	require.ErrorIs(t, checkMerge(original, []Node{{Cluster: 2}}), ErrTwoClusters)
	require.NoError(t, checkMerge(original, []Node{{Cluster: 1}}))
	require.NoError(t, checkMerge([]Node{{Cluster: 1}}, original))
	require.True(t, (&clusterView{cluster: 1, lineage: kernel.Lineage{1}}).excludes(&recovered))
	require.False(t, (&clusterView{cluster: 1}).excludes(&recovered))
}
