package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// mayStop returns a configuration whose fatal error is sent to c.fatal, and does not fail the test.
func (c *fixture) mayStop(cfg Config) Config {
	cfg.Fatal = func(err error) { c.fatal <- err }
	return cfg
}

// awaitSuperseded waits until a member has stopped in favor of another cluster, and returns its error.
func (c *fixture) awaitSuperseded() (err error) {
	c.t.Helper()
	select {
	case err = <-c.fatal:
	case <-time.After(waitTimeout):
	}
	require.ErrorIs(c.t, err, ErrSuperseded)
	return err
}

// aloneConfig is like staticConfig, but lists no other member.
func (c *fixture) aloneConfig(i int) Config {
	cfg := c.staticConfig(i)
	cfg.Initial = nil
	return cfg
}

// runOnce starts a single member, writes a key, and stops the member.
func runOnce(t *testing.T, cfg Config) {
	m := start(t, cfg)
	put(t, m.Member, "/once", "1")
	m.closeOnce(t)
}

func TestSupersededMemberStaysStoppedUntilItIsRecovered(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		keys := c.populate(func(*Config) {})
		mistaken := start(t, forced(c.staticConfig(1)))
		old := start(t, c.mayStop(c.staticConfig(2)))
		stopped := c.awaitSuperseded()
		old.closeOnce(t)
		require.ErrorIs(t, startError(t, forced(c.staticConfig(2))), ErrOtherCluster)

		mistaken.closeOnce(t)
		require.Equal(t, stopped.Error(), startError(t, c.staticConfig(2)).Error())
		_, err := CheckStart(c.staticConfig(2))
		require.ErrorIs(t, err, ErrSuperseded)

		recoverFrom(t, c, 2)
		kept := c.startStatic(2)
		c.startStatic(1)
		time.Sleep(5 * time.Second)
		requireKeys(t, kept, keys...)
	})
}

func TestEmptiedFirstMemberStopsWhenItsClusterReturns(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		put(t, first.Member, "/old", "1")
		require.True(t, first.identity.Get().Standalone)
		all := []*running{first, c.join(first, 2), c.join(first, 3)}
		require.False(t, first.identity.Get().Standalone)
		put(t, first.Member, "/old", "2")
		for _, m := range all {
			m.closeOnce(t)
		}

		require.NoError(t, os.RemoveAll(c.data(1)))
		first = start(t, c.growingConfig(1))
		put(t, first.Member, "/new", "1")
		second := c.startStatic(2)
		time.Sleep(5 * time.Second)
		require.Empty(t, c.fatal, "one old member has no leader")

		c.startStatic(3)
		require.ErrorContains(t, c.awaitSuperseded(), "holdfast member remove "+formatID(first.ID()))
		require.False(t, first.Replica().Ready())
		first.closeOnce(t)
		require.ErrorIs(t, startError(t, c.staticConfig(1)), ErrSuperseded)

		recoverFrom(t, c, 1)
		first = c.startStatic(1)
		time.Sleep(5 * time.Second)
		requireKeys(t, first, "/new")
		requireKeys(t, second, "/old")
	})
}

func TestEmptiedServerIgnoresBootstrapWhileItsClusterRuns(t *testing.T) {
	for _, expect := range []int{0, 1} {
		runTest(t, func(t *testing.T, c *fixture) {
			a := c.first("a")
			put(t, a.Member(), "/x", "1")
			c.start("b", nil).mustJoin("a")
			c.start("d", nil).mustJoin("a")
			a.waitForVoters(3)
			put(t, a.Member(), "/x", "2")
			a.end()
			require.NoError(t, os.RemoveAll(a.cfg.DataDir))

			a = c.start("a", func(cfg *Config) {
				cfg.Bootstrap = expect == 0
				cfg.BootstrapExpect = expect
				cfg.Replica.ElectionTimeout = 2 * time.Second
			})
			time.Sleep(5 * time.Second)
			require.Nil(t, a.Member())
			a.mustJoin("b")
			a.waitForVoters(3)
			require.Equal(t, "2", a.read("/x"))
		})
	}
}

func TestAtMostOneStandaloneMemberStartsWithSharedList(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Millisecond, time.Second} {
		runTest(t, func(t *testing.T, c *fixture) {
			runOnce(t, c.aloneConfig(1))
			runOnce(t, c.aloneConfig(2))
			require.NoError(t, os.CopyFS(c.data(3), os.DirFS(c.data(1)))) // a host that was cloned from an image

			c.memory.SetRoundTrip(time.Millisecond)
			var started []<-chan *running
			for i := 1; i <= 3; i++ {
				started = append(started, startAsync(t, c.staticConfig(i)))
				time.Sleep(delay)
			}
			time.Sleep(30 * time.Second)
			require.LessOrEqual(t, len(started[0])+len(started[1])+len(started[2]), 1)
			if delay == time.Second {
				require.Len(t, started[0], 1, "silent peers do not count")
			}
		})
	}
}

func TestStandaloneServerTellsItselfFromItsClone(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		server := func(i int) Config {
			cfg := c.aloneConfig(i)
			cfg.Mode = Server
			cfg.RetryJoin = []string{"all:2380"}
			cfg.LookupHost = resolving("all", "n1", "n2")
			return cfg
		}
		runOnce(t, c.aloneConfig(1))
		runOnce(t, server(1))

		require.NoError(t, os.CopyFS(c.data(2), os.DirFS(c.data(1))))
		c.memory.SetRoundTrip(time.Millisecond)
		first := startAsync(t, server(1))
		second := startAsync(t, server(2))
		time.Sleep(30 * time.Second)
		require.LessOrEqual(t, len(first)+len(second), 1)
	})
}

func TestForcedStandaloneMemberStartsNextToAnotherCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		runOnce(t, c.aloneConfig(1))
		start(t, c.aloneConfig(2))
		runOnce(t, forced(c.staticConfig(1)))
		runOnce(t, c.staticConfig(1))
	})
}

// New members that wait for a standalone member are not a cluster, and must not keep it from restarting.
func TestStandaloneMemberRestartsWhileNewMembersWait(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := start(t, c.aloneConfig(1))
		put(t, first.Member, "/a", "1")
		second := startAsync(t, c.staticConfig(2))
		third := startAsync(t, c.staticConfig(3))
		time.Sleep(15 * time.Second)
		first.closeOnce(t)
		time.Sleep(3 * time.Second)

		requireKeys(t, c.startStatic(1), "/a")
		time.Sleep(15 * time.Second)
		require.Zero(t, len(second)+len(third))
	})
}

func TestSimultaneousBootstrapsCreateOneCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		servers := make([]*runningServer, 3)
		var wg sync.WaitGroup
		for i := range servers {
			wg.Go(func() {
				servers[i] = c.start(fmt.Sprint("s", i), func(cfg *Config) {
					cfg.Bootstrap = true
					cfg.RetryJoin = []string{"s0:2380", "s1:2380", "s2:2380"}
				})
			})
		}
		wg.Wait()
		for _, server := range servers {
			server.waitForVoters(3)
		}
	})
}

func TestForcedStartDetectsSimultaneousStart(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.populate(func(*Config) {})
		id, err := readIdentity(c.data(2))
		require.NoError(t, err)
		other := newManager(c.staticConfig(2))
		require.NoError(t, other.listen(id))
		require.ErrorContains(t, startError(t, forced(c.staticConfig(1))), "n2:2380 is starting")
		_, err = OpenRecovery(context.Background(), c.data(1), c.memory.Host("shell"), os.Stderr)
		require.ErrorIs(t, err, ErrMajority)
		require.NoError(t, other.Close())
	})
}

func TestIsRecoveredFrom(t *testing.T) {
	ours := kernel.Lineage{1}
	servers := []members.Peer{{ID: 1, Addr: "n1:1"}, {ID: 2, Addr: "n2:1"}, {ID: 3, Addr: "n3:1"}}
	fromThird := []kernel.Recovery{{From: ours, Survivor: 3}}
	unrelated := kernel.Recovery{From: kernel.Lineage{2}, Survivor: 3}
	for name, row := range map[string]struct {
		addr       string
		responder  uint64
		advertised string // default: addr
		recoveries []kernel.Recovery
		thirdAt    string // the address at which the responder lists member 3
		want       bool
	}{
		"the survivor":                    {addr: "n3:1", responder: 3, recoveries: fromThird, thirdAt: "n3:1", want: true},
		"moving back":                     {addr: "n3:1", responder: 3, recoveries: fromThird, thirdAt: "x:1", want: true},
		"a drill at a reused IP":          {addr: "n3:1", responder: 3, advertised: "x:1", recoveries: fromThird, thirdAt: "n3:1"},
		"its new member at a reused IP":   {addr: "n3:1", responder: 9, advertised: "y:1", recoveries: fromThird, thirdAt: "x:1"},
		"recovered twice":                 {addr: "n3:1", responder: 3, recoveries: append(fromThird, unrelated), want: true},
		"the survivor's replacement":      {addr: "n3:1", responder: 9, recoveries: fromThird, want: true},
		"a member added since":            {addr: "n2:1", responder: 9, recoveries: fromThird, thirdAt: "n3:1", want: true},
		"a reused address":                {addr: "n3:1", responder: 3, thirdAt: "n3:1"},
		"another lineage's recovery":      {addr: "n3:1", responder: 3, recoveries: []kernel.Recovery{unrelated}},
		"a drill at a reused address":     {addr: "n2:1", responder: 3, recoveries: fromThird, thirdAt: "n3:1"},
		"a member added to a drill":       {addr: "n2:1", responder: 9, recoveries: fromThird, thirdAt: "x:1"},
		"a member that has been replaced": {addr: "n3:1", responder: 8, recoveries: []kernel.Recovery{{From: ours, Survivor: 8}}},
	} {
		r := reply{addr: row.addr, ClusterInfo: replica.ClusterInfo{Member: row.responder, Recoveries: row.recoveries}}
		r.Advertised = cmp.Or(row.advertised, row.addr)
		if row.thirdAt != "" {
			r.Members = []kernel.Member{{ID: 3, PeerURLs: []string{peerURLOf(row.thirdAt)}}}
		}
		assert.Equal(t, row.want, isRecoveredFrom(r, ours, servers), name)
	}
}

func TestListedVoter(t *testing.T) {
	cfg := &Config{Name: "n1", PeerURLs: []string{"http://n1:1"}}
	self := datadir.Identity{Member: 1, Cluster: 7, Lineage: kernel.Lineage{1}, Standalone: true}
	for name, row := range map[string]struct {
		change func(*reply)
		token  string
		want   bool
	}{
		"same flags":         {change: func(*reply) {}, want: true},
		"random ID":          {change: func(r *reply) { r.Members[0].ID = 2 }, want: true},
		"updated URL":        {change: func(r *reply) { r.Members[0].PeerURLs = []string{"http://x:1"} }, want: true},
		"same token":         {change: func(*reply) {}, token: "t", want: true},
		"another token":      {change: func(r *reply) { r.Members[0].ID = 2 }, token: "t"},
		"another datacenter": {change: func(r *reply) { r.Datacenter = "other" }},
		"mistyped update": {change: func(r *reply) {
			r.Members[0].ID = 2
			r.Members[0].Pinned = true
		}},
		"no leader":      {change: func(r *reply) { r.Freshness = replica.Behind }},
		"reused address": {change: func(r *reply) { r.Members[0].Name = "other" }},
		"only added":     {change: func(r *reply) { r.Members[0].ClientURLs = nil }},
		"learner":        {change: func(r *reply) { r.Members[0].Learner = true }},
		"copy":           {change: func(r *reply) { r.Lineage = self.Lineage }},
		"recovered copy": {change: func(r *reply) { r.Recoveries = []kernel.Recovery{{From: self.Lineage, Survivor: 1}} }},
	} {
		r := reply{ClusterInfo: replica.ClusterInfo{
			Lineage:   kernel.Lineage{2},
			Freshness: replica.UpToDate,
			Members:   []kernel.Member{{ID: 1, Name: "n1", PeerURLs: cfg.PeerURLs, ClientURLs: []string{"http://n1:2"}}},
		}}
		row.change(&r)
		cfg.Token = row.token
		_, found := listedVoter(r, self, cfg)
		assert.Equal(t, row.want, found, name)
		_, found = listedVoter(r, datadir.Identity{Member: 1, Lineage: self.Lineage}, cfg)
		assert.False(t, found, "%s, not standalone", name)
	}
}
