package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"

	"github.com/stretchr/testify/require"
)

// requirePeerURLs checks the peer URLs that m lists for the named member, once the cluster has been idle for a while.
func requirePeerURLs(t *testing.T, m *Member, name string, urls ...string) {
	t.Helper()
	time.Sleep(10 * time.Second) // passes instantly in a bubble
	table, _ := m.replica.Members()
	i := slices.IndexFunc(table, func(k kernel.Member) bool { return k.Name == name })
	require.GreaterOrEqual(t, i, 0, "%s is not listed", name)
	require.Equal(t, urls, table[i].PeerURLs)
}

func TestPeerURLsArePreserved(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.initial[0].PeerURLs = []string{"https://n1:2380"}
		c.initial[1].PeerURLs = []string{"https://[::1]:2380", "https://n2:2380"}
		startWith := func(i int, urls ...string) *running {
			cfg := c.staticConfig(i)
			cfg.PeerURLs = urls
			return start(t, cfg)
		}
		first := startWith(1, c.initial[0].PeerURLs...)
		second := startWith(2, c.initial[1].PeerURLs...)
		third := startWith(3, "http://n3:2380")
		requirePeerURLs(t, third.Member, "n1", "https://n1:2380")
		requirePeerURLs(t, third.Member, "n2", "https://[::1]:2380", "https://n2:2380")
		requirePeerURLs(t, second.Member, "n3", "http://n3:2380")

		// A restart does not undo an update.
		updated := []string{"https://n3:2380", "https://alias:2380"}
		require.Nil(t, change(t, first, &kernel.UpdateMember{ID: third.ID(), PeerURLs: updated}))
		third.closeOnce(t)
		third = startWith(3, "http://n3:2380")
		requirePeerURLs(t, first.Member, "n3", updated...)

		// A changed flag is registered.
		third.closeOnce(t)
		third = startWith(3, "https://n3:2380")
		requirePeerURLs(t, first.Member, "n3", "https://n3:2380")

		// The URL of another member is not.
		third.closeOnce(t)
		third = startWith(3, "https://n3:2380", "https://[::1]:2380")
		requirePeerURLs(t, first.Member, "n3", "https://n3:2380")
		require.Len(t, third.replica.Voters(), 3)
	})
}

// Servers that form or join a cluster are first known only by their addresses.
func TestServersRegisterTheirPeerURLs(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		urls := map[string][]string{
			"a": {"https://a:2380"},
			"b": {"http://b:2380"},
			"d": {"https://d:2380", "https://other:2380"},
		}
		initialMember := func(cfg *Config) {
			cfg.PeerURLs = urls[cfg.Name]
			cfg.BootstrapExpect = 2
			cfg.RetryJoin = []string{"a:2380", "b:2380"}
		}
		a := c.start("a", initialMember)
		c.start("b", initialMember)
		a.waitForVoters(2)
		c.start("d", func(cfg *Config) { cfg.PeerURLs = urls["d"] }).mustJoin("a")
		for name, given := range urls {
			requirePeerURLs(t, a.Member(), name, given...)
		}
	})
}

// portCluster is a static cluster of three members, n1 to n3, that move between the ports of their hosts.
type portCluster struct {
	*fixture
	members [3]*runningServer
}

const oldPort, newPort, otherPort = 2380, 3380, 4380

func portAddr(i, port int) string { return fmt.Sprintf("n%d:%d", i+1, port) }

// newPortCluster starts all members at oldPort. They also listen on the given ports.
func newPortCluster(c *fixture, ports ...int) *portCluster {
	p := &portCluster{fixture: c}
	for i := range p.members {
		p.restart(i, advertising(oldPort), append(ports, oldPort)...)
	}
	p.requireAt(oldPort, oldPort, oldPort)
	return p
}

// advertising returns a change that sets the peer URL flag to a port of the member's host.
func advertising(port int) func(*Config) {
	return func(cfg *Config) { cfg.PeerURLs = []string{fmt.Sprintf("http://%s:%d", cfg.Name, port)} }
}

// restart starts member i with changed flags, listening on ports.
func (p *portCluster) restart(i int, change func(*Config), ports ...int) {
	if p.members[i] != nil {
		p.members[i].end()
	}
	p.members[i] = p.start(fmt.Sprint("n", i+1), func(cfg *Config) {
		*cfg = p.staticConfig(i + 1)
		cfg.ListenPeer = nil
		for _, port := range ports {
			cfg.ListenPeer = append(cfg.ListenPeer, portAddr(i, port))
		}
		change(cfg)
	})
}

// leader waits for a leader among the members other than skip, and returns its index.
func (p *portCluster) leader(skip int) (index int) {
	eventually(p.t, "a leader", func() bool {
		index = slices.IndexFunc(p.members[:], func(r *runningServer) bool { return r.Member().replica.Roster().IsLeader() })
		return index >= 0 && index != skip
	})
	return index
}

// update changes the peer URL of member i, as an operator does.
func (p *portCluster) update(i, port int) {
	update := &kernel.UpdateMember{ID: p.members[i].Member().ID(), PeerURLs: []string{"http://" + portAddr(i, port)}}
	eventually(p.t, "the update", func() bool {
		return p.members[p.leader(-1)].Member().changeMembers(p.t.Context(), guestCaller, update) == nil
	})
}

// requireAt checks that the members vote at the given ports and accept writes, once the cluster has been idle for a while.
func (p *portCluster) requireAt(ports ...int) {
	p.t.Helper()
	time.Sleep(10 * time.Second) // passes instantly in a bubble
	var want []members.Peer
	for i, r := range p.members {
		want = append(want, members.Peer{ID: r.Member().ID(), Addr: portAddr(i, ports[i])})
	}
	for i, r := range p.members {
		require.ElementsMatch(p.t, want, r.Member().replica.Voters())
		require.Equal(p.t, []string{"http://" + want[i].Addr}, r.Member().ownEntry().PeerURLs)
		require.Equal(p.t, want[i].Addr, r.Self().PeerAddr)
		put(p.t, r.Member(), "/k", "v")
	}
}

// An update takes effect without a restart, and also on a member that is down.
func TestUpdateNeedsNoCooperationOfMember(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		p := newPortCluster(c, newPort)
		for i := range p.members {
			p.update(i, newPort)
			p.members[i].waitForVoters(3)
		}
		p.requireAt(newPort, newPort, newPort)

		down := p.leader(-1)
		p.members[down].end()
		p.leader(down)
		p.update(down, otherPort)
		p.restart(down, advertising(oldPort), otherPort)
		ports := []int{newPort, newPort, newPort}
		ports[down] = otherPort
		p.requireAt(ports...)
	})
}

// A changed flag moves a member once, even if it is pinned or still listens at its old address.
func TestChangedFlagMovesMemberOnce(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		p := newPortCluster(c, newPort)
		p.update(2, newPort)
		p.requireAt(oldPort, oldPort, newPort)
		p.restart(2, advertising(otherPort), newPort, otherPort)
		p.requireAt(oldPort, oldPort, otherPort)

		// The member does not listen at the URL of its flag, and an operator corrects that.
		const closedPort = 9
		p.restart(2, advertising(closedPort), newPort)
		requirePeerURLs(t, p.members[0].Member(), "n3", "http://n3:9")
		p.update(2, newPort)
		p.restart(2, advertising(closedPort), newPort)
		p.requireAt(oldPort, oldPort, newPort)
	})
}
