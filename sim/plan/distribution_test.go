//go:build gate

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
)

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
		"capacities":           p.MinCapacityBytes > 0,
		"quota":                p.Knobs.QuotaBytes > 0,
		"automatic compaction": p.AutoCompaction(),
		"small backlog":        p.Limit(V3BacklogBytes) > 0 && p.Limit(v3BlockEvents) > 0,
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
		"hourly snapshots":     p.HasHourlySnapshots(),
		"large values":         p.BulkBytes > 0,
		"longest values":       p.LongestValues,
		"bursts":               p.RoundNanos > 0,
		"short timeouts":       p.TimeoutNanos < int64(500*time.Millisecond),
		"small receive window": p.ClientWindow > 0,
		"silent end":           p.EndNanos == p.QuietAtNanos,
		"slowdown":             p.Slowdown.Step() > 0,
		"liveness mode":        p.LivenessMode,
		"spinning disks":       p.SyncMinNanos > int64(time.Millisecond),
		"CPU costs":            p.WorkTakesTime,
		"priorities":           p.Priorities != Priorities{},
		"misreads":             p.MisreadOneIn > 0,
		"users file":           p.HasUsersFile(),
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
	formationFeatures  = []string{"formation", "client agents", "procedure"}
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
		features: []string{"damage-file"},
		with:     formationFeatures,
		reason:   "a node that was formed by gossip may start without opening its log",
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
