package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/members"

	"github.com/stretchr/testify/require"
)

// Servers restart with their disks at new addresses, elect a leader, and update the configuration.
func TestClusterRecoversAfterServersRestartAtNewAddresses(t *testing.T) {
	names := []string{"a", "b", "d"}
	for name, test := range map[string]struct {
		hosts  []string // host of each server after the restart; empty if it stays down
		static bool     // no gossip and no join list
	}{
		"all":                         {[]string{"x", "y", "z"}, false},
		"all, and one stays down":     {[]string{"x", "y", ""}, false},
		"one, and one stays down":     {[]string{"x", "b", ""}, false},
		"rotated":                     {[]string{"b", "d", "a"}, false},
		"two swap":                    {[]string{"b", "a", "d"}, false},
		"to that of one that is down": {[]string{"d", "y", ""}, false},
		"a majority, without hints":   {[]string{"x", "y", "d"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				old := []*runningServer{c.first("a"), c.start("b", nil), c.start("d", nil)}
				old[0].mustJoin("b")
				old[0].mustJoin("d")
				for _, r := range old {
					r.waitForVoters(3)
				}
				put(t, old[0].Member(), "/x", "1")
				for _, r := range old {
					r.end()
				}
				var running []*runningServer
				var want []members.Peer
				for i, host := range test.hosts {
					if host == "" {
						continue
					}
					running = append(running, c.start(host, func(cfg *Config) {
						cfg.Name = names[i]
						cfg.DataDir = filepath.Join(c.dir, names[i])
						cfg.RetryJoin = []string{test.hosts[0] + ":2380", test.hosts[1] + ":2380"}
						if test.static {
							cfg.RetryJoin = nil
							cfg.StartGossip = nil
						}
					}))
					want = append(want, members.Peer{ID: old[i].Member().ID(), Addr: host + ":2380"})
				}
				for _, r := range running {
					eventually(t, "all vote at their new addresses", func() bool {
						voters := r.Member().replica.Voters()
						return r.Member().replica.Ready() &&
							!slices.ContainsFunc(want, func(s members.Peer) bool { return !slices.Contains(voters, s) })
					})
					require.Equal(t, "1", r.read("/x"))
				}
			})
		})
	}
}

// One member moves away from an address that is now silent, and another loses its disk. The remaining two elect a
// leader.
func TestLeaderIsElectedAfterAddressChangeAndDiskLoss(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		for _, r := range []*runningServer{a, b, d} {
			r.waitForVoters(3)
		}
		a.end()
		b.end()
		unresponsive, err := c.memory.Host("a").Listen("a:2380")
		require.NoError(t, err)
		defer unresponsive.Close()
		require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "b")))
		c.start("x", func(cfg *Config) {
			cfg.Name = "a"
			cfg.DataDir = filepath.Join(c.dir, "a")
		})
		c.start("b", expecting(0, "d:2380")).waitForVoters(3)
	})
}

// An initial member that moves before it has received any entry catches up at its new address.
func TestInitialMemberChangesAddress(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.config("d")
		expecting(3, "a:2380", "b:2380")(&cfg)
		stalled, err := StartManager(t.Context(), cfg) // without Wait, it never starts its member
		require.NoError(t, err)
		a := c.start("a", expecting(3))
		c.start("b", expecting(3))
		a.waitForVoters(3)
		eventually(t, "the identity", stalled.claimed.Load)
		c.memory.Cut("d", "a")
		c.memory.Cut("d", "b")
		require.NoError(t, stalled.Close())

		d := c.start("x", func(moved *Config) { expecting(3, "a:2380")(moved); moved.DataDir = cfg.DataDir })
		d.waitForVoters(3)
		require.Equal(t, stalled.memberID(), d.Member().ID())
	})
}

// A client agent avoids a server that is cut off from the others, unless no server has a leader.
func TestClientAgentAvoidsLeaderlessServer(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		for _, name := range []string{"b", "d"} {
			c.start(name, nil).mustJoin("a")
		}
		a.waitForVoters(3)
		web := c.start("web", func(cfg *Config) { cfg.Mode = Client })
		web.mustJoin("a")
		uses := func(urls ...string) {
			t.Helper()
			eventually(t, "the agent's servers", func() bool { return slices.Equal(web.ServerURLs(), urls) })
		}
		c.memory.Cut("a", "b")
		c.memory.Cut("a", "d")
		uses("http://b:2379", "http://d:2379")
		require.True(t, web.ServerRuns("http://a:2379"))
		c.memory.Cut("b", "d")
		uses("http://a:2379", "http://b:2379", "http://d:2379")
	})
}

// A client agent relays the servers' report in every state, and explains why if it has none.
func TestClientAgentReportsClusterHealth(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		for _, name := range []string{"b", "d"} {
			c.start(name, nil).mustJoin("a")
		}
		a.waitForVoters(3)
		web := c.start("web", func(cfg *Config) { cfg.Mode = Client })
		reports := func(state health.State, cause string) {
			t.Helper()
			eventually(t, string(state), func() bool {
				report := web.Health()
				return report.State == state && strings.Contains(report.Message(), cause)
			})
		}
		reports(health.Unknown, noServers)
		web.mustJoin("a")
		reports(health.Healthy, "")
		c.memory.Cut("a", "b")
		c.memory.Cut("a", "d")
		reports(health.Degraded, "")
		c.memory.Cut("b", "d")
		reports(health.Unhealthy, "leader")
		for _, name := range []string{"a", "b", "d"} {
			c.memory.Cut("web", name)
		}
		reports(health.Unknown, "is reachable from client agent web")
	})
}

// An update succeeds only when the member's vote is no longer needed at its old address.
func TestAddressUpdateWaitsForRaftConfigurationChange(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		b.waitForVoters(3)
		d.waitForVoters(3)
		old := members.Peer{ID: d.Member().ID(), Addr: "d:2380"}
		d.end()
		eventually(t, "the update", func() bool {
			return a.Member().changeMembers(t.Context(), guestCaller, &kernel.UpdateMember{
				ID:       old.ID,
				PeerURLs: []string{"http://x:2380"},
			}) == nil
		})
		require.NotContains(t, a.Member().replica.Voters(), old)
	})
}
