package cluster

import (
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/require"
)

// withPassword adds an initial root password to other settings.
func withPassword(change func(*Config)) func(*Config) {
	return func(cfg *Config) {
		change(cfg)
		cfg.InitialRootHash = "hash"
	}
}

func bootstrapping(cfg *Config) { cfg.Bootstrap = true }

func (r *runningServer) waitUntilReady() {
	r.t.Helper()
	eventually(r.t, "ready", func() bool { return r.Member() != nil && r.Member().replica.Ready() })
}

func (r *runningServer) isClosed() bool { return r.Member().replica.Access().Enabled }

// closeCluster enables authentication in a running cluster.
func (r *runningServer) closeCluster() {
	next := r.Member().replica.Access().WithUser(access.User{Name: access.RootName, Password: "hash", Roles: []string{access.RootName}})
	next.Enabled = true
	result, err := r.Member().replica.Propose(r.t.Context(), replica.Internal(), kernel.NewReplaceAccess(next))
	require.NoError(r.t, err)
	require.Nil(r.t, result.Err)
}

func TestServersThatDisagreeOnRootPasswordCreateNoCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		both := expecting(2, "a:2380", "b:2380")
		a := c.start("a", withPassword(both))
		b := c.start("b", both)
		a.waitForLog("b at b:2380 lacks this server's --initial-root-password-file")
		b.waitForLog("this server lacks the --initial-root-password-file or --users-file of a")
		time.Sleep(time.Minute)
		require.Nil(t, a.Member())
		require.Nil(t, b.Member())

		b.end()
		c.start("b", withPassword(both))
		a.waitUntilReady()
		require.True(t, a.isClosed())
	})
}

func TestFirstLeaderWithoutRootPasswordServesNoClient(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		withHash := func(i int) Config {
			cfg := c.staticConfig(i)
			cfg.InitialRootHash = "hash"
			cfg.Replica.ElectionTimeout *= 20 // so that the other member wins
			return cfg
		}
		cfg, log := withLog(c.staticConfig(1))
		lacking := start(t, cfg)
		other := start(t, withHash(2))
		eventually(t, "the warning", func() bool { return log.contains("lacks the --initial-root-password-file of n2:2380") })
		time.Sleep(time.Minute)
		require.False(t, lacking.replica.Ready())
		require.False(t, other.replica.Ready())

		lacking.closeOnce(t)
		start(t, withHash(1))
		eventually(t, "ready", other.replica.Ready)
		require.True(t, other.replica.Access().Enabled)
	})
}

func TestOpenStandaloneMemberDoesNotStartClosedCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		a.waitUntilReady()
		put(t, a.Member(), "/trial", "1")
		a.end()

		production := withPassword(expecting(3))
		cfg := c.config("a")
		production(&cfg)
		_, err := StartManager(t.Context(), cfg)
		require.ErrorIs(t, err, ErrOpenMember)

		// Either setting alone describes no such cluster. The last start follows the advice.
		for _, change := range []func(*Config){expecting(3), withPassword(expecting(1)), withPassword(expecting(0))} {
			a.end()
			a = c.start("a", change)
			a.waitUntilReady()
			require.False(t, a.isClosed())
		}
		a.closeCluster()
		a.end()
		a = c.start("a", production)
		a.waitUntilReady()
		require.True(t, a.isClosed())
	})
}

func TestStandaloneMemberThatHasNotServedAppliesRootPassword(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.config("a")
		bootstrapping(&cfg)
		mgr := newManager(cfg)
		require.NoError(t, mgr.openDataDir())
		mgr.bootstrapper.Reset()
		id := mgr.singleMemberIdentity()
		require.NoError(t, mgr.listen(id))
		unstarted := &Member{cfg: cfg, dir: mgr.dir, mux: mgr.mux} // it has no initializer
		require.NoError(t, unstarted.open(t.Context(), id, false /* restart */))
		require.NoError(t, unstarted.replica.Close())
		require.NoError(t, mgr.dir.Close())

		a := c.start("a", withPassword(expecting(3)))
		a.waitUntilReady()
		require.True(t, a.isClosed())
	})
}

func TestOpenStandaloneMemberAdmitsNoServerThatExpectsClosedCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", withPassword(expecting(3, "a:2380")))
		b.waitForLog(ErrOpenMember.Error())
		require.Nil(t, b.Member())

		// A server that expects no new cluster may join. The cluster is then an existing one, which must be able to replace a member.
		c.start("d", withPassword(expecting(0, "a:2380")))
		a.waitForVoters(3)
		b.end()
		a.end()
		a = c.start("a", withPassword(expecting(3)))
		a.waitUntilReady()
		require.False(t, a.isClosed())
	})
}
