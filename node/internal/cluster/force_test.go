package cluster

import (
	"os"
	"testing"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"

	"github.com/stretchr/testify/require"
)

func forced(cfg Config) Config {
	cfg.ForceNewCluster = true
	return cfg
}

// requireMemberCount waits until m is ready, and checks the size of its member table.
func requireMemberCount(t *testing.T, m *running, want int) {
	t.Helper()
	requireKeys(t, m)
	table, _, _ := m.Replica().Cluster()
	require.Len(t, table, want)
}

func addUnstartedLearner(t *testing.T, m *running, id uint64) {
	t.Helper()
	learner := kernel.Member{ID: id, PeerURLs: []string{"http://learner:2380"}, Learner: true}
	require.NoError(t, m.initializer().propose(t.Context(), &kernel.AddMember{Member: learner}))
}

func TestForceNewClusterIsRejectedUnlessQuorumIsLost(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		keys := c.populate(func(*Config) {})
		second := c.startStatic(2)
		err := startError(t, forced(c.staticConfig(1)))
		require.ErrorIs(t, err, ErrMajority)
		require.Regexp(t, "; only if this is not a copy, remove the flag, or [^;]*$", err.Error())
		second.closeOnce(t)

		first := start(t, forced(c.staticConfig(1)))
		requireKeys(t, first, keys...)
		requireMemberCount(t, first, 1)
		require.ErrorIs(t, startError(t, forced(c.staticConfig(2))), ErrOtherCluster)
	})
}

func TestForceNewClusterActsOnce(t *testing.T) {
	for name, prepare := range map[string]func(*fixture){
		"recovery":        func(c *fixture) { c.populate(func(*Config) {}) },
		"empty directory": func(c *fixture) { c.initial = c.initial[:1] },
		"only member": func(c *fixture) {
			m := c.startGrowing()
			put(c.t, m.Member, "/a", "1")
			m.closeOnce(c.t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				prepare(c)
				m := start(t, forced(c.staticConfig(1)))
				requireMemberCount(t, m, 1)
				addUnstartedLearner(t, m, 9)
				m.closeOnce(t)

				cfg, logged := withLog(forced(c.staticConfig(1)))
				m = start(t, cfg)
				requireMemberCount(t, m, 2)
				require.True(t, logged.contains("--force-new-cluster is ignored because the previous start also had it"))
				m.closeOnce(t)

				c.startStatic(1).closeOnce(t)
				requireMemberCount(t, start(t, forced(c.staticConfig(1))), 1)
			})
		})
	}
}

func TestInterruptedForcedRecoveryCompletesAtNextStart(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		keys := c.populate(func(*Config) {})
		for step, crashed := 0, true; crashed; step++ {
			cfg := forced(c.staticConfig(1))
			cfg.DataDir = t.TempDir()
			require.NoError(t, os.CopyFS(cfg.DataDir, os.DirFS(c.data(1))))
			crashed = crashAt(step, func() { _ = forceNewCluster(t.Context(), cfg, datadir.New(cfg.DataDir)) })
			m := start(t, cfg)
			requireKeys(t, m, keys...)
			requireMemberCount(t, m, 1)
			m.closeOnce(t)
		}
	})
}
