package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/node/internal/bubble"
)

func TestSupportedFeatureLevel(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		report := func(r *Replica, level uint16) {
			id := r.Identity()
			id.FeatureLevel = level
			r.cfg.Mux.SetIdentity(id)
		}
		report(c.live[1], kernel.BuildFeatureLevel+1)
		report(c.live[2], kernel.BuildFeatureLevel-1)
		require.Equal(t, kernel.BuildFeatureLevel-1, c.live[0].SupportedFeatureLevel(t.Context()))
		report(c.live[2], kernel.BuildFeatureLevel+1)
		require.Equal(t, kernel.BuildFeatureLevel, c.live[0].SupportedFeatureLevel(t.Context()))
		c.memory.Cut("n0", "n2")
		require.Zero(t, c.live[0].SupportedFeatureLevel(t.Context()))
	})
}
