package cluster

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"

	"github.com/stretchr/testify/require"
)

func expecting(count int, join ...string) func(*Config) {
	return func(cfg *Config) {
		cfg.BootstrapExpect = count
		cfg.RetryJoin = join
	}
}

func (r *runningServer) waitForLog(text string) {
	r.t.Helper()
	eventually(r.t, text, func() bool { return r.log.contains(text) })
}

// Twice as many servers as expected create one cluster.
func TestBootstrapExpectWithExtraServersCreatesOneCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		list := []string{"a:2380", "b:2380", "d:2380", "e:2380"}
		all := []*runningServer{c.start("a", expecting(2, list...)), c.start("b", expecting(2, list...))}
		all[0].waitForLog("2 known servers are down")
		all = append(all, c.start("d", expecting(2, list...)), c.start("e", expecting(2, list...)))
		for _, r := range all {
			r.waitForVoters(4)
		}
	})
}

// Servers with different --bootstrap-expect values do not create a cluster.
func TestBootstrapExpectMismatchCreatesNoCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.start("d", expecting(3))
		a := c.start("a", expecting(2, "b:2380", "d:2380"))
		b := c.start("b", expecting(2, "a:2380"))
		a.waitForLog("use the same value on all servers")
		require.Nil(t, a.Member())
		require.Nil(t, b.Member())
	})
}

// An initial member cannot serve alone, even after a restart. A server that has accepted the configuration keeps its
// ID.
func TestInitialMemberWaitsForMajority(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.config("b")
		expecting(2, "a:2380")(&cfg)
		stalled, err := StartManager(t.Context(), cfg) // without Wait, it never starts its member
		require.NoError(t, err)
		a := c.start("a", expecting(2))
		eventually(t, "a member", func() bool { return a.Member() != nil })
		id := stalled.memberID()
		require.NoError(t, stalled.Close())
		a.end()

		a = c.start("a", expecting(2))
		require.Len(t, a.Member().replica.Voters(), 2)
		require.False(t, a.Member().replica.Ready())
		require.ErrorIs(t, a.RemoveMember(t.Context(), guestCaller, id), errNotReady, "before the cluster is set up")
		b := c.start("b", expecting(2))
		b.waitForVoters(2)
		require.Equal(t, id, b.Member().ID())
		require.NoFileExists(t, datadir.BootstrapPath(cfg.DataDir))
	})
}

// New servers do not create a cluster while an address in their join list may belong to one, wherever DNS lists it.
func TestBootstrapExpectContactsEveryAddress(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		slow, err := c.memory.Host("old").Listen("old:2380") // accepts connections but never responds
		require.NoError(t, err)
		byName := func(cfg *Config) {
			expecting(2, "servers:2380")(cfg)
			cfg.LookupHost = resolving("servers", "a", "b", "old")
		}
		a := c.start("a", byName)
		b := c.start("b", byName)
		a.waitForLog("cannot determine whether a cluster already exists")
		b.waitForLog("cannot determine whether a cluster already exists")
		for _, r := range []*runningServer{a, b} { // hold both servers while the address is closed
			r.tracker.surveying <- struct{}{}
		}
		require.NoError(t, slow.Close())
		old := c.first("old")
		for _, r := range []*runningServer{a, b} {
			<-r.tracker.surveying
		}
		old.waitForVoters(3)
	})
}

// A cluster does not absorb a new server at the address of a lost member, even if their gossip meets.
func TestNewServerAtReusedAddressIsNotAdded(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		lost := d.Self()
		d.end()
		require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "d")))

		d = c.start("d", expecting(2, "d:2380", "e:2380"))
		b.reconnect(t.Context(), []Node{lost})
		require.Empty(t, d.querier.contacts.addrs())
		require.ErrorIs(t, d.checkGossip(nil, []Node{a.Self()}), ErrNotJoined)
		_, err := a.contact(t.Context(), false, "d:2380") // a join list that is out of date
		require.NoError(t, err)
		require.Len(t, d.gossip.Nodes(), 1)

		c.start("e", expecting(2, "d:2380", "e:2380"))
		d.waitForVoters(2)
		require.NotEqual(t, a.Self().Cluster, d.Self().Cluster)
	})
}

// Nodes of different datacenters do not join, from either side.
func TestJoinRejectsOtherDatacenter(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		west := func(cfg *Config) { cfg.Datacenter = "west" }
		a := c.first("a")
		b := c.start("b", west)
		web := c.start("web", func(cfg *Config) { west(cfg); cfg.Mode = Client })
		for _, err := range []error{
			a.Join(t.Context(), guestCaller, "b", Credential{}), b.Join(t.Context(), guestCaller, "a", Credential{}),
			web.Join(t.Context(), guestCaller, "a", Credential{}),
		} {
			require.ErrorIs(t, err, ErrTwoClusters)
			require.ErrorContains(t, err, "--datacenter")
		}
	})
}

// A join list that leads to two clusters is an error.
func TestJoinListWithTwoClustersIsRejected(t *testing.T) {
	for name, flags := range map[string]func(*Config){
		"join only":        func(*Config) {},
		"bootstrap":        func(cfg *Config) { cfg.Bootstrap = true },
		"bootstrap-expect": func(cfg *Config) { cfg.BootstrapExpect = 3 },
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				c.first("a")
				c.first("x")
				b := c.start("b", func(cfg *Config) {
					cfg.RetryJoin = []string{"a:2380", "x:2380"}
					flags(cfg)
				})
				b.waitForLog("specify addresses from only one cluster")
				time.Sleep(time.Minute) // the periodic retries must reject the list too
				require.Nil(t, b.Member())
				b.mustJoin("x")
				b.waitForVoters(2)
			})
		})
	}
}

// Servers with --bootstrap-expect create one cluster, regardless of the join direction.
func TestBootstrapExpectCreatesOneCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		expect := func(cfg *Config) { cfg.BootstrapExpect = 3 }
		a := c.start("a", expect)
		b := c.start("b", expect)
		b.mustJoin("a")
		d := c.start("d", func(cfg *Config) { expect(cfg); cfg.RetryJoin = []string{"nobody:2380", "b:2380"} })
		for _, r := range []*runningServer{a, b, d} {
			r.waitForVoters(3)
			require.Equal(t, a.Self().Cluster, r.Self().Cluster)
		}
	})
}

// An unresolvable name blocks the bootstrap, because it may refer to an existing cluster.
func TestBootstrapExpectWaitsForDNS(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.start("a", func(cfg *Config) {
			expecting(1, "old:2380")(cfg)
			cfg.LookupHost = func(context.Context, string) ([]string, error) { return nil, &net.DNSError{IsNotFound: true} }
		})
		a.waitForLog("cannot determine whether a cluster already exists")
		require.Nil(t, a.Member())
	})
}

// A server that has lost its disk and still has --bootstrap joins the cluster in its join list.
func TestWipedBootstrapServerJoinsExistingCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		flags := func(cfg *Config) {
			cfg.Bootstrap = true
			cfg.RetryJoin = []string{"a:2380", "b:2380"}
		}
		require.NotNil(t, c.start("a", flags).Member())
		b := c.start("b", flags)
		b.waitForVoters(2)
		b.waitForLog("--bootstrap is ignored")
	})
}

// New servers do not create a cluster next to a server that has left one, whose last member may only be down.
func TestBootstrapIsBlockedByFormerClusterMember(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		a.mustJoin("b")
		require.NoError(t, b.Leave(t.Context(), guestCaller))
		b.end()
		a.end()
		list := []string{"a:2380", "b:2380", "d:2380", "e:2380"}
		c.start("b", expecting(2, "b:2380")) // the join list is useless, so b falls back to the members in its log
		d := c.start("d", expecting(2, list...))
		e := c.start("e", expecting(2, list...))
		d.waitForLog("has data from an earlier cluster")
		e.waitForLog("has data from an earlier cluster")
		c.start("a", nil).waitForVoters(4)
	})
}

// A server with a join list does not follow a server that lists it, and that later enters an unrelated cluster.
func TestServerWithJoinListDoesNotJoinUnlistedCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		d := c.start("d", expecting(2, "d:2380"))
		b := c.start("b", nil)
		_, err := b.contact(t.Context(), false, "d:2380")
		require.NoError(t, err)
		c.first("a")
		b.mustJoin("a")
		require.ErrorIs(t, d.requestAdmission(t.Context(), "", Credential{}), errNoMember)
	})
}

// A client agent with a join list takes its cluster neither from gossip nor from a tie.
func TestClientAgentUsesJoinList(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		c.first("x")
		c.start("idle", nil)
		for name, list := range map[string][]string{"tie": {"a:2380", "x:2380"}, "early": {"idle:2380"}} {
			web := c.start(name, func(cfg *Config) {
				cfg.Mode = Client
				cfg.RetryJoin = list
			})
			web.contacted.Store(true)
			c.memoryGossip.forge(name+":2380", a.Self())
			require.False(t, web.tracker.refreshServers(t.Context(), nil), name)
			require.Empty(t, web.ServerURLs(), name)
		}
	})
}

// A name with an IPv4 and an IPv6 address is one server.
func TestDualStackHostCountsAsOneServer(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.start("a", func(cfg *Config) {
			cfg.LookupHost = func(context.Context, string) ([]string, error) { return []string{"fd00::1", "10.0.0.1"}, nil }
		})
		r := a.querier.query(t.Context(), []string{"down:2380"})
		require.NoError(t, r.unknown)
		require.Equal(t, 1, r.down)
	})
}

// A cluster that was reported once may only be down, so it still blocks the bootstrap.
func TestBootstrapExpectRemembersReportedCluster(t *testing.T) {
	for source, report := range map[string]func(*runningServer){
		"none":    func(*runningServer) {},
		"view":    func(r *runningServer) { r.tracker.view.Store(&clusterView{cluster: 7}) },
		"contact": func(r *runningServer) { r.querier.contacts.add("b:2380", 7) },
	} {
		runTest(t, func(t *testing.T, c *fixture) {
			a := c.start("a", expecting(2))
			report(a)
			c.start("b", expecting(2)).mustJoin("a")
			time.Sleep(promotionTime)
			require.Equal(t, source == "none", a.Member() != nil, source)
		})
	}
}

// --bootstrap waits while a join address that may belong to a cluster is unreachable.
func TestBootstrapWaitsForSilentJoinAddress(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.memory.Cut("a", "old")
		cfg := c.config("a")
		cfg.Bootstrap = true
		cfg.RetryJoin = []string{"old:2380"}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		mgr, err := StartManager(ctx, cfg)
		if err == nil {
			require.NoError(t, mgr.Close())
		}
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// fakeBucket implements Config.CheckNoBackup with a result that a test can change.
type fakeBucket struct{ err atomic.Pointer[error] }

var (
	errHoldsBackup = errors.New("the bucket holds a backup")
	errHangs       = errors.New("the listing does not return")
)

func bucketWith(err error) *fakeBucket {
	b := new(fakeBucket)
	b.set(err)
	return b
}

func (b *fakeBucket) set(err error) { b.err.Store(&err) }

// expecting is like the function of the same name, for a server that has the bucket.
func (b *fakeBucket) expecting(count int, join ...string) func(*Config) {
	return func(cfg *Config) {
		expecting(count, join...)(cfg)
		cfg.CheckNoBackup = func(ctx context.Context) error {
			if errors.Is(*b.err.Load(), errHangs) {
				<-ctx.Done()
			}
			return *b.err.Load()
		}
	}
}

func TestBootstrapExpectWaitsWhileBucketHoldsBackup(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		bucket := bucketWith(errHoldsBackup)
		a := c.start("a", bucket.expecting(2, "a:2380", "b:2380"))
		time.Sleep(time.Minute)
		require.False(t, a.log.contains(errHoldsBackup.Error()), "the other server may still have its data")
		require.Equal(t, NoCluster, a.UnavailableReason())

		b := c.start("b", expecting(2, "a:2380", "b:2380")) // one server with the location is enough
		time.Sleep(time.Minute)
		require.Equal(t, 1, a.log.count(errHoldsBackup.Error()))
		require.Equal(t, blockedByBackup, a.UnavailableReason())
		require.Nil(t, a.Member())
		require.Nil(t, b.Member())

		bucket.set(nil)
		a.waitForVoters(2)
	})
}

func TestBootstrapExpectWaitsForFirstListing(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		bucket := bucketWith(errHangs)
		a := c.start("a", bucket.expecting(2, "b:2380"))
		c.start("b", bucket.expecting(2, "a:2380"))
		time.Sleep(time.Minute)
		require.Nil(t, a.Member())
		require.True(t, a.log.contains(formation.ErrListing.Error()))
	})
}

func TestBackupDelaysOnlyNewClusterOfBootstrapExpect(t *testing.T) {
	for _, err := range []error{errHoldsBackup, errHangs} {
		runTest(t, func(t *testing.T, c *fixture) {
			bucket := bucketWith(err)
			a := c.start("a", bucket.expecting(1))
			time.Sleep(time.Minute)
			require.Nil(t, a.Member())
			a.end()
			a = c.start("a", expecting(1))
			a.waitForVoters(1)
			a.end()
			a = c.start("a", bucket.expecting(1))
			a.waitForVoters(1)
			c.start("b", bucket.expecting(3, "a:2380")).waitForVoters(2)
			a.end()
			c.start("a", bucket.expecting(3)).waitForVoters(2)
			c.start("e", bucket.expecting(1, "a:2380")).waitForVoters(3)
			c.start("d", func(cfg *Config) {
				bucket.expecting(0)(cfg)
				cfg.Bootstrap = true
			}).waitForVoters(1)
		})
	}
}

// A server that restarts after it has accepted a configuration may find the backup of its own cluster.
func TestServerThatHasAcceptedConfigurationIgnoresBucket(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		var stalled []*Manager
		for name, other := range map[string]string{"a": "b:2380", "b": "a:2380"} {
			cfg := c.config(name)
			expecting(2, other)(&cfg)
			mgr, err := StartManager(t.Context(), cfg) // without Wait, it never starts its member
			require.NoError(t, err)
			stalled = append(stalled, mgr)
		}
		eventually(t, "a configuration", func() bool {
			return stalled[0].bootstrapper.Acceptor().Voters != nil && stalled[1].bootstrapper.Acceptor().Voters != nil
		})
		require.NoError(t, errors.Join(stalled[0].Close(), stalled[1].Close()))

		bucket := bucketWith(errHoldsBackup)
		c.start("a", bucket.expecting(2, "b:2380"))
		c.start("b", bucket.expecting(2, "a:2380")).waitForVoters(2)
	})
}
