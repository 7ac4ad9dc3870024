package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A themed run is valid for every cluster size, and has only the faults and workloads of its theme.
func TestThemeRestrictsFaultsAndWorkloads(t *testing.T) {
	for seed := range uint64(20 * len(themes)) {
		o := Options{Seed: seed, Nodes: MinNodes + int(seed)/len(themes)%(MaxNodes-MinNodes+1), Duration: 20 * time.Second}
		d := decide(&o)
		want := themes[seed%uint64(len(themes))]
		require.NoError(t, d.check(), "seed %d", seed)
		if d.Plan.Theme == "" {
			assert.True(t, want.name == "" || o.Nodes == MaxNodes, "seed %d", seed)
			continue
		}
		assert.Equal(t, want.name, d.Plan.Theme)
		assert.Equal(t, want.formation != "", d.Plan.Forms(), "seed %d", seed)
		for _, f := range d.Faults {
			if want.always != "" && f.ID != closingID {
				assert.Contains(t, strings.Fields(want.always+" "+want.some+" "+want.opening+" "+want.closing), f.Kind,
					"seed %d", seed)
			}
		}
		for _, w := range d.Plan.Workloads {
			if want.workloads != "" && w.Name != want.extra.Name {
				assert.Contains(t, strings.Fields(want.workloads+" access"), w.Name, "seed %d", seed)
			}
		}
	}
}

func TestPlanThemeIncreasesOperationFrequency(t *testing.T) {
	p := Derive(Options{Seed: 16, Nodes: 3, Duration: 20 * time.Second})
	assert.True(t, p.Restores && p.hasUsers())
	assert.Equal(t, themeBoost, p.RestoreBoost)
	assert.Equal(t, themeBoost, p.Workloads[len(p.Workloads)-1].Boost)
}

func TestOptionsOverrideTheme(t *testing.T) {
	for _, o := range []Options{
		{Faults: []string{}},
		{Workloads: []string{"ttl"}},
		{Formation: formJoin},
		{Pace: time.Second},
		{Before: []byte{0}},
	} {
		o.Seed = 1
		o.Nodes = 3
		o.Duration = 20 * time.Second
		assert.Empty(t, Derive(o).Theme, "%+v", o)
	}
}
