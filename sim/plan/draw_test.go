package plan

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"holdfast/jepsen/suite"
	"holdfast/sim/fault"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

const testDuration = 20 * time.Second

func TestDrawnPlansAndFaultsAreValid(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := Options{
			Seed:          rapid.Uint64().Draw(t, "seed"),
			Nodes:         rapid.OneOf(rapid.Just(0), rapid.IntRange(MinNodes, MaxNodes)).Draw(t, "nodes"),
			Duration:      time.Duration(rapid.Int64Range(int64(MinDuration), int64(time.Hour)).Draw(t, "duration")),
			OpsPerSecond:  rapid.Int64Range(0, maxOpsPerSecond).Draw(t, "rate"),
			MixedVersions: rapid.Bool().Draw(t, "mixed versions"),
		}
		if rapid.Bool().Draw(t, "specify workloads") {
			o.Workloads = rapid.SliceOfN(rapid.SampledFrom(suite.Workloads()), 0, maxWorkloads).Draw(t, "workloads")
		}
		require.NoError(t, o.Check())
		p := Draw(o)
		require.NoError(t, p.Check())
		for _, f := range Schedule(o, &p) {
			require.NoError(t, p.CheckFault(&f))
		}
		upgraded := slices.ContainsFunc(p.Upgrades, func(at int64) bool { return at > 0 })
		assert.Equal(t, o.MixedVersions, upgraded)
	})
}

// drawParameters panics for an action that it does not list.
func TestEveryActionIsListedAndEveryParameterIsDrawn(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	drawn := map[string]bool{}
	for _, spec := range fault.Specs() {
		for range 20 {
			parameters := drawParameters(r, &fault.Fault{Action: spec.Action}, fault.EventSpec{})
			for field, value := range reflect.ValueOf(parameters).Fields() {
				drawn[field.Name] = drawn[field.Name] || !value.IsZero()
			}
		}
	}
	for name, nonzero := range drawn {
		assert.True(t, nonzero, "drawParameters never sets %s", name)
	}
}

func TestOverridingOneChoiceKeepsTheOthers(t *testing.T) {
	for seed := range uint64(50) {
		o := Options{Seed: seed, Duration: testDuration, Schedule: ScheduleUniform}
		want := Draw(o)
		assert.Zero(t, want.Priorities)
		o.Schedule = SchedulePriority
		got := Draw(o)
		assert.NotZero(t, got.Priorities)
		got.Priorities = Priorities{}
		assert.Equal(t, want, got)
	}
}

func TestSpecifiedFaultsGetWhatTheyRequire(t *testing.T) {
	for seed, name := range fault.Names() {
		o := Options{Seed: uint64(seed), Duration: testDuration, Faults: []string{name}}
		require.NoError(t, o.Check())
		p := Draw(o)
		faults := Schedule(o, &p)
		assert.NotEmpty(t, faults, name)
		for _, f := range faults {
			assert.Contains(t, []string{string(f.Action), f.Name()}, name)
			assert.NoError(t, p.CheckFault(&f))
		}
	}
	o := Options{Duration: testDuration, Faults: []string{"procedure", "change-members"}}
	assert.ErrorContains(t, o.Check(), `"change-members" requires spare machines`)
}

func TestLongestRunKeepsItsPace(t *testing.T) {
	o := Options{Duration: MaxDuration, Pace: 6 * time.Minute, Faults: []string{"clock-step"}}
	p := Draw(o)
	require.NoError(t, p.Check())
	assert.InDelta(t, 240, len(Schedule(o, &p)), 40)
	assert.LessOrEqual(t, p.EndNanos-p.QuietAtNanos, int64(longestQuiet))
}

func TestLogUniformCoversExactlyItsRange(t *testing.T) {
	r := seed(1).stream("test")
	for low := range 6 {
		for high := low; high < 20; high++ {
			seen := map[int]bool{}
			for range 2000 {
				seen[logUniform(r, low, high)] = true
			}
			values := slices.Sorted(maps.Keys(seen))
			require.Len(t, values, high-low+1)
			require.Equal(t, []int{low, high}, []int{values[0], values[len(values)-1]})
		}
	}
}

func TestRunDealsVariantsWithoutReplacement(t *testing.T) {
	for _, action := range []fault.Action{fault.ChangeMembers, fault.StaleLeader} {
		o := Options{Duration: time.Minute, Faults: []string{string(action)}}
		p := Draw(o)
		var dealt []fault.Variant
		for _, f := range Schedule(o, &p) {
			dealt = append(dealt, f.Variant)
		}
		want := specOf(string(action)).Variants
		assert.ElementsMatch(t, want, dealt[:len(want)])
	}
}

func TestSweepDealsPermanentFaultsWithoutReplacement(t *testing.T) {
	want := specOf(string(fault.DamageDisk)).Permanent
	var dealt []fault.Variant
	for seed := uint64(0); len(dealt) < len(want); seed++ {
		o := Options{Seed: seed, Duration: testDuration, Nodes: 3}
		p := Draw(o)
		if f := Schedule(o, &p)[0]; f.Action == fault.DamageDisk {
			dealt = append(dealt, f.Variant)
		}
	}
	assert.ElementsMatch(t, want, dealt)
}
