package cluster

import (
	"io"
	"path/filepath"
	"testing"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/require"
)

// interruptJoin lets the cluster of a admit a server, which starts its member and stops before it receives anything.
func (c *fixture) interruptJoin(name string, a *runningServer) (id uint64) {
	t := c.t
	idle, err := StartManager(t.Context(), c.config(name))
	require.NoError(t, err)
	eventually(t, "admission", func() bool {
		_ = idle.requestAdmission(t.Context(), a.cfg.peerAddr(), Credential{}) // retried
		return idle.claimed.Load()
	})
	eventually(t, "the entry", func() bool { return len(a.Member().replica.Servers()) == 2 })
	a.end()
	m, err := idle.Wait(t.Context())
	require.NoError(t, err)
	require.NoError(t, idle.Close())
	return m.ID()
}

// A server that rejoins keeps its old data until it has a new copy, and recover finds that data.
func TestRejoinKeepsOldData(t *testing.T) {
	for _, clusterLost := range []bool{false, true} {
		runTest(t, func(t *testing.T, c *fixture) {
			a := c.first("a")
			b := c.start("b", nil)
			a.mustJoin("b")
			put(t, a.Member(), "/x", "1")
			require.NoError(t, b.Leave(t.Context(), guestCaller))
			b.end()
			c.interruptJoin("b", a)
			dir := filepath.Join(c.dir, "b")
			kept, err := datadir.FormerDirs(dir)
			require.NoError(t, err)
			require.Len(t, kept, 1)

			voters := 2
			if clusterLost {
				r, err := OpenRecovery(t.Context(), dir, c.memory.Host("shell"), io.Discard)
				require.NoError(t, err)
				require.NoError(t, r.Run())
				require.NoError(t, r.Close())
				voters = 1
			} else {
				c.start("a", nil)
			}
			b = c.start("b", nil)
			b.waitForVoters(voters)
			require.Equal(t, "1", b.read("/x"))
			require.NoDirExists(t, kept[0])
		})
	}
}

// A server that moves before receiving any entry can join again without leaving a stale member behind.
func TestJoiningServerChangesAddress(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.interruptJoin("b", c.first("a"))
		a := c.start("a", nil)
		b := c.start("b2", func(cfg *Config) {
			cfg.DataDir = filepath.Join(c.dir, "b")
			cfg.RetryJoin = []string{"a:2380"}
		})
		b.waitForVoters(2)
		require.Len(t, tableOf(a), 2)
	})
}

// A server that was removed before receiving any entry detects the removal, and the join fails.
func TestJoinFailsIfServerIsRemovedWhileJoining(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		id := c.interruptJoin("b", c.first("a"))
		a := c.start("a", nil)
		a.waitForVoters(1)
		require.NoError(t, a.Member().changeMembers(t.Context(), guestCaller, &kernel.RemoveMember{ID: id}))
		eventually(t, "the removal", func() bool { return len(a.Member().replica.Servers()) == 1 })

		b := c.start("b", func(cfg *Config) { cfg.Fatal = func(error) {} })
		require.ErrorIs(t, b.Join(t.Context(), guestCaller, "a", Credential{}), replica.ErrRemoved)
		b.end()
		b = c.start("b", nil)
		b.mustJoin("a")
		b.waitForVoters(2)
	})
}

// Join fails if the cluster cannot reach the new server at its advertised address.
func TestJoinFailsIfAdvertisedAddressIsUnreachable(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.first("a").waitForVoters(1)
		b := c.start("b", func(cfg *Config) { cfg.PeerURLs = []string{"http://typo:2380"} })
		require.ErrorContains(t, b.Join(t.Context(), guestCaller, "a", Credential{}), "--initial-advertise-peer-urls")
	})
}
