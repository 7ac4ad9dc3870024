package cluster

import (
	"io"
	"slices"
	"testing"
	"time"

	"holdfast/kernel"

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

// A restored member has a placeholder URL until it starts.
func TestRestoredMemberRegistersItsPeerURLs(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "n1"} {
		runTest(t, func(t *testing.T, c *fixture) {
			original := start(t, c.singleConfig("old", t.TempDir()))
			put(t, original.Member, "/a", "1")
			requirePeerURLs(t, original.Member, "default", "http://old:2380")
			original.closeOnce(t)
			recovery, err := openRecovery(t.Context(), original.cfg.DataDir, c.memory.Host("old"), io.Discard, recoveryOptions{acceptAlone: true})
			require.NoError(t, err)
			dir := t.TempDir()
			require.NoError(t, Restore(dir, recovery.member.State))
			require.NoError(t, recovery.Close())

			cfg := c.singleConfig(host, dir)
			cfg.PeerURLs = []string{"https://" + host + ":2380"}
			requirePeerURLs(t, start(t, cfg).Member, "default", cfg.PeerURLs...)
		})
	}
}
