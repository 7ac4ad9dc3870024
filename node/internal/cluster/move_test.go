package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/wal"

	"github.com/hashicorp/raft"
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

// The search for moved members trusts only the same lineage, and distinguishes a silent address from a vacated one.
func TestSearchForMovedMembers(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.initial = append(c.initial, InitialMember{Name: "n4", PeerURLs: []string{"http://n4:2380"}})
		m := c.startStatic(1)
		cluster := m.mux.Identity().Cluster
		idOf := func(name string) uint64 { return formation.StaticMemberID("http://"+name+":2380", "t") }
		runsAt := func(name, host string, vacated bool) members.Sighting {
			node := Node{Member: idOf(name), PeerAddr: host + ":2380", Cluster: cluster}
			fakePeer(c, host, statusMethod, status{Node: node, NoLeader: true, Moving: true})
			return members.Sighting{Peer: members.Peer{ID: node.Member, Addr: node.PeerAddr}, Vacated: vacated}
		}
		// The old address of n2 is closed, n3's is silent, and n4's is used by a recovered cluster that has a leader.
		c.memory.Cut("n1", "n3")
		recovered := Node{Member: 9, PeerAddr: "n4:2380", Cluster: cluster, Lineage: kernel.Lineage{1}}
		fakePeer(c, "n4", statusMethod, status{Node: recovered})
		want := []members.Sighting{runsAt("n2", "x", true), runsAt("n3", "y", false), runsAt("n4", "z", true)}
		q := &querier{cfg: &m.cfg, ownAddr: m.replica.Addr}
		seen, displaced, _, anyLeader := q.queryMembers(t.Context(), m.Member, []string{"x:2380", "y:2380", "z:2380"})
		require.ElementsMatch(t, want, seen)
		require.Equal(t, []uint64{idOf("n4")}, displaced)
		require.False(t, anyLeader)

		original := status{Node: Node{Member: idOf("n2"), PeerAddr: "n2:2380", Cluster: cluster}}
		fakePeer(c, "n2", statusMethod, original)
		seen, _, _, anyLeader = q.queryMembers(t.Context(), m.Member, []string{"x:2380"})
		require.Len(t, seen, 1)
		require.Equal(t, original.PeerAddr, seen[0].Addr, "the configured address takes precedence")
		require.True(t, anyLeader)

		// n3 has missed an update of its address, which does not make it a moved member.
		fakePeer(c, "w", statusMethod, status{Node: Node{Member: idOf("n3"), PeerAddr: "w:2380", Cluster: cluster}})
		seen, _, _, _ = q.queryMembers(t.Context(), m.Member, []string{"w:2380"})
		require.Len(t, seen, 1)
	})
}

// A member that stopped before it applied the lineage may have the longest log, and then needs its peers' votes.
func TestMemberLearnsLineageThatItsLogContains(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first, second := c.startStatic(1), c.startStatic(2)
		waitPublished(t, first, "n1", "n2")
		id := first.identity.Get()
		second.closeOnce(t)
		first.closeOnce(t)
		committed := id.Lineage
		id.Lineage = kernel.Lineage{}
		require.NoError(t, datadir.SaveIdentity(c.data(1), id))
		dropCommitIndex(t, filepath.Join(c.data(1), memberDir, logDir))

		m := c.startStatic(1)
		m.learnLineage(&status{Node: Node{Cluster: id.Cluster, Lineage: kernel.Lineage{1}}})
		require.Zero(t, m.identity.Get().Lineage)
		m.learnLineage(&status{Node: Node{Cluster: id.Cluster, Lineage: committed}})
		require.Equal(t, committed, m.identity.Get().Lineage)
	})
}

// dropCommitIndex rewrites a log as if its member had never learned of a commit.
func dropCommitIndex(t *testing.T, dir string) {
	t.Helper()
	oldDir := filepath.Join(t.TempDir(), "log")
	require.NoError(t, os.Rename(dir, oldDir))
	old, err := wal.Open(oldDir, wal.Options{})
	require.NoError(t, err)
	log, err := wal.Open(dir, wal.Options{})
	require.NoError(t, err)
	for index := range old.Stats().LastIndex {
		var entry raft.Log
		require.NoError(t, old.GetLog(index+1, &entry))
		require.NoError(t, log.StoreLog(&entry))
	}
	require.NoError(t, errors.Join(old.Close(), log.Close()))
}

// A member that may have lost its log must not obtain the lineage, with which its peers would accept it.
func TestOnlyNewMovedServerLearnsLineage(t *testing.T) {
	for name, change := range map[string]func(*Member, *status){
		"new":           func(*Member, *status) {},
		"static":        func(m *Member, _ *status) { m.cfg.Mode = Static },
		"not moved":     func(m *Member, _ *status) { m.replica.Roster().SetMoving(false) },
		"other cluster": func(_ *Member, s *status) { s.Cluster++ },
		"not listed":    func(_ *Member, s *status) { s.Members[0].Member++ },
		"published":     func(_ *Member, s *status) { s.Members[0].ClientURLs = []string{"http://n1:2379"} },
	} {
		runTest(t, func(t *testing.T, c *fixture) {
			started := c.startStatic(1)
			m := &Member{cfg: c.config("n1"), id: started.id, mux: started.mux, replica: started.replica}
			m.replica.Roster().SetMoving(true)
			from := &status{
				Node:    Node{Cluster: m.mux.Identity().Cluster, Lineage: kernel.Lineage{1}},
				Members: []Node{{Member: m.id}},
			}
			change(m, from)
			m.learnLineage(from)
			require.Equal(t, name == "new", started.identity.Get().Lineage == from.Lineage, name)
		})
	}
}
