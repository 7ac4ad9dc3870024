package node_test

import (
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/node/health"

	"github.com/stretchr/testify/require"
)

func TestOpenClusterWithRootPasswordIsDegraded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Members: 3})
		requireState := func(want health.State) {
			t.Helper()
			time.Sleep(10 * time.Second) // the members exchange their warnings
			for _, n := range c.Nodes {
				require.Equal(t, want, n.Health().State)
				require.NoError(t, n.CheckReady())
			}
			require.Equal(t, want == health.Degraded, c.Nodes[0].Stats().UnexpectedlyOpen)
		}
		requireState(health.Healthy)

		c.Nodes[0].Stop()
		c.Nodes[0].Config.InitialRootPassword = "secret"
		c.Nodes[0].Start()
		requireState(health.Degraded)
		require.Contains(t, c.Nodes[1].Health().Causes[0], "authentication is disabled")

		enableAuth(t, c)
		requireState(health.Healthy)
	})
}
