//go:build gate

package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Generated schedules are valid, and every kind of fault occurs for some seed.
func TestGeneratedSchedulesAreValid(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(400) {
		nodes := 3 + 2*int(seed%2)
		d := drawn(seed, nodes)
		require.NoError(t, d.check(), "seed %d", seed)
		require.NotEmpty(t, d.Faults, "seed %d", seed)
		destroyed := 0
		for i := range d.Faults {
			seen[d.Faults[i].Kind]++
			if faultKind(d.Faults[i].Kind).destroys {
				destroyed++
			}
		}
		assert.LessOrEqual(t, destroyed, (nodes-1)/2, "seed %d destroys more members than a quorum can repair", seed)
	}
	for seed := range uint64(100) {
		modes := FormationModes()
		d := decide(&Options{Seed: seed, Nodes: 3, Duration: 20 * time.Second, Formation: modes[seed%uint64(len(modes))]})
		require.NoError(t, d.check(), "seed %d with a formation", seed)
		for i := range d.Faults {
			seen[d.Faults[i].Kind]++
		}
	}
	for _, name := range FaultKinds() {
		assert.Positive(t, seen[name], "%s is never drawn", name)
	}
}

// Only the requested kinds of faults are generated. An empty list produces no faults.
func TestFaultScheduleUsesRequestedFaultKinds(t *testing.T) {
	o := Options{Seed: 4, Nodes: 3, Duration: time.Minute, Faults: []string{"kill", "clock-step"}}
	p := Derive(o)
	for _, f := range Schedule(o, &p) {
		assert.Contains(t, o.Faults, f.Kind)
	}
	o.Faults = []string{}
	assert.Empty(t, Schedule(o, &p))
}

// A 24-hour run keeps the requested pace until the final quiet period, and its log stays within the limits.
func TestLongFaultScheduleKeepsRequestedFaultRate(t *testing.T) {
	for seed := range uint64(40) {
		o := Options{Seed: seed, Nodes: 3, Duration: MaxDuration, OpsPerSecond: 1, Pace: 6 * time.Minute, Module: []byte{0}}
		require.NoError(t, o.check())
		d := decide(&o)
		require.NoError(t, d.check(), "seed %d", seed)
		assert.InDelta(t, 240, len(d.Faults), 40, "seed %d", seed)
		assert.LessOrEqual(t, d.Plan.EndNanos-d.Plan.QuietAtNanos, int64(longestQuiet), "seed %d", seed)
		var widest int64
		for i := 1; i < len(d.Faults); i++ {
			widest = max(widest, d.Faults[i].At-d.Faults[i-1].At)
		}
		assert.Less(t, widest, int64(25*time.Minute), "seed %d", seed)
	}
	o := Options{Nodes: 3, Duration: time.Minute, Pace: 2 * time.Hour, Module: []byte{0}}
	require.ErrorIs(t, o.check(), ErrOptions)
}

// A shorter run's faults are a prefix of a longer run's faults for the same seed.
func TestShortFaultScheduleIsPrefixOfLongerSchedule(t *testing.T) {
	o := Options{Seed: 7, Nodes: 5, Duration: 30 * time.Second}
	p := Derive(o)
	short := Schedule(o, &p)
	o.Duration = time.Minute
	p = Derive(o)
	long := Schedule(o, &p)
	lost := func(f Fault) bool { return f.ID >= destructionID } // destructions are timed separately
	short = slices.DeleteFunc(short, lost)
	long = slices.DeleteFunc(long, lost)
	require.Greater(t, len(long), len(short))
	for i := range short {
		long[i].For = short[i].For // shortened by the quiet period
		assert.Equal(t, short[i], long[i])
	}
}

// No run sustains the fastest pace of two faults per second.
func TestLongRunsLimitFaultRate(t *testing.T) {
	for seed := range uint64(100) {
		o := Options{Seed: seed, Nodes: 3, Duration: 10 * time.Minute}
		p := Derive(o)
		assert.Less(t, len(Schedule(o, &p)), 750, "seed %d", seed)
	}
}
