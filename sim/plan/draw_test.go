package plan

import (
	"cmp"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/jepsen/suite"
	"holdfast/sim/fault"
	"holdfast/wal"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

const testDuration = 20 * time.Second

// featuresOf returns every feature, workload and action of the simulator, and whether a seed has it.
func featuresOf(seed uint64) map[string]bool {
	o := Options{Seed: seed, Duration: testDuration}
	p := Draw(o)
	hasWorkload := func(matches func(name string) bool) bool {
		return slices.ContainsFunc(p.Workloads, func(w Work) bool { return matches(w.Name) })
	}
	features := map[string]bool{
		"v3":                   hasWorkload(suite.IsV3),
		"formation":            p.Forms(),
		"client agents":        p.Formation.Agents > 0,
		"spare machines":       p.Spares > 0,
		"up to three members":  cmp.Or(p.Formation.Servers, p.Nodes) <= 3,
		"more members":         cmp.Or(p.Formation.Servers, p.Nodes) > 3,
		"quota":                p.Knobs.QuotaBytes > 0,
		"automatic compaction": p.AutoCompaction(),
		"reduced limits":       len(p.Limits) > 5,
		"frequent snapshots":   p.Knobs.SnapshotEntries <= minCostlySnapshotEntries,
		"small segments":       p.Knobs.SegmentBytes < wal.DefaultSegmentBytes,
		"unequal settings":     p.UnequalKnobs,
		"frequent heartbeats":  p.Knobs.HeartbeatInterval > 0,
		"short logins":         p.Knobs.LoginTimeout > 0,
		"gRPC pings":           p.Knobs.PingInterval > 0,
		"small v3 requests":    p.Knobs.RequestBytes > 0,
		"short transactions":   p.Knobs.TxnOps > 0,
		"idle end":             p.Lingers,
		"restores":             p.Restores,
		"backups":              p.Backups,
		"large values":         p.BulkBytes > 0,
		"longest values":       p.LongestValues,
		"bursts":               p.RoundNanos > 0,
		"short timeouts":       p.TimeoutNanos < int64(500*time.Millisecond),
		"small receive window": p.ClientWindow > 0,
		"silent end":           p.EndNanos == p.QuietAtNanos,
		"slowdown":             p.Slowdown.Step() > 0,
		"spinning disks":       p.SyncMinNanos > int64(time.Millisecond),
		"CPU costs":            p.WorkTakesTime,
		"priorities":           p.Priorities != Priorities{},
		"preemption":           p.Preempts,
	}
	for _, workload := range suite.Workloads() {
		features["workload "+workload] = hasWorkload(func(name string) bool { return name == workload })
	}
	for _, action := range fault.Actions() {
		features[action] = false
	}
	for _, f := range Schedule(o, &p) {
		features[string(f.Action)] = true
	}
	return features
}

var (
	formationFeatures  = []string{"formation", "client agents", "procedure", "dns-outage"}
	membershipFeatures = []string{"spare machines", "change-members"}
)

// rarePairs lists the features that need not occur together. If with is nil, it stands for all features.
var rarePairs = []struct {
	features, with []string
	reason         string
}{
	{
		features: []string{"up to three members"},
		with:     []string{"more members"},
		reason:   "they are alternatives",
	},
	{
		features: formationFeatures,
		with:     membershipFeatures,
		reason:   "a cluster that was formed by gossip changes its membership through procedures",
	},
	{
		features: []string{"damage-disk", "impostor"},
		with:     slices.Concat(formationFeatures, membershipFeatures),
		reason:   "they need a known quorum; change-members and procedure have variants for lost disks and other clusters",
	},
	{
		features: []string{"slowdown"},
		with:     []string{"short timeouts", "small segments", "silent end"},
		reason:   "no write could finish, or none would show that the slow cluster makes progress",
	},
	{
		features: []string{"longest values"},
		reason:   "values of a megabyte make a run several times as expensive",
	},
}

func mayBeRare(a, b string) bool {
	for _, rare := range rarePairs {
		if slices.Contains(rare.features, a) && (rare.with == nil || slices.Contains(rare.with, b)) {
			return true
		}
	}
	return false
}

func TestEveryPairOfFeaturesOccurs(t *testing.T) {
	const (
		seeds      = 6000
		minPercent = 2.0
	)
	names := slices.Sorted(maps.Keys(featuresOf(0)))
	seedsWith := make([]big.Int, len(names)) // a bit set for each feature
	for seed := range seeds {
		features := featuresOf(uint64(seed))
		for i, name := range names {
			if features[name] {
				seedsWith[i].SetBit(&seedsWith[i], seed, 1)
			}
		}
	}
	percent := func(i, j int) float64 {
		both := new(big.Int).And(&seedsWith[i], &seedsWith[j])
		return 100 * float64(strings.Count(both.Text(2), "1")) / seeds
	}
	rarest := 100.0
	for i, a := range names {
		for j, b := range names[:i] {
			if !mayBeRare(a, b) && !mayBeRare(b, a) {
				assert.GreaterOrEqual(t, percent(i, j), minPercent, "%s and %s", a, b)
				rarest = min(rarest, percent(i, j))
			}
		}
	}
	v3 := slices.Index(names, "v3")
	assert.Greater(t, percent(v3, v3), 50.0)
	t.Logf("%d features; the rarest pair occurs in %.1f%% of the plans, and v3 in %.0f%%", len(names), rarest, percent(v3, v3))
}

func TestEveryVariantAndEventOccurs(t *testing.T) {
	const seeds = 3000
	plansWith := map[string]int{}
	for seed := range uint64(seeds) {
		o := Options{Seed: seed, Duration: testDuration}
		p := Draw(o)
		names := map[string]bool{}
		for _, f := range Schedule(o, &p) {
			names[string(f.Action)] = true
			names[f.Name()] = true
			names[string(f.Trigger.Event)] = true
		}
		for name := range names {
			plansWith[name]++
		}
	}
	for _, name := range fault.Names() {
		assert.GreaterOrEqual(t, plansWith[name], seeds/50, name)
	}
	for _, event := range fault.Events() {
		assert.GreaterOrEqual(t, plansWith[string(event)], seeds/50, event)
	}
}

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
