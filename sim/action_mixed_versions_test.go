package sim

import (
	"math"
	"testing"

	"holdfast/jepsen"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
)

// An upgrade kills only a process of the earlier version. It is postponed after a wipe and skipped in the quiet period.
func TestUpgradeIsPostponedAfterWipe(t *testing.T) {
	n := testNemesis(t)
	w := n.s.w
	w.plan.Upgrades = []int64{2e9, 1, plan.Never}
	for _, m := range n.s.members[:2] {
		m.proc.earlier = true
	}
	planUpgrades(n)
	n.s.w.noFaultsUntil = 1e9
	advance(t, n.s.w, 9e8)
	assert.False(t, n.s.members[1].proc.KillPending())
	advance(t, n.s.w, 1_000_000_001)
	assert.True(t, n.s.members[1].proc.KillPending())
	assert.False(t, n.s.members[0].proc.KillPending())
	n.s.members[0].proc.earlier = false // restarted in the meantime
	advance(t, n.s.w, 3e9)
	assert.False(t, n.s.members[0].proc.KillPending())

	n = testNemesis(t)
	n.s.w.plan.Upgrades = []int64{10e9, 0, 0}
	n.s.members[0].proc.earlier = true
	planUpgrades(n)
	advance(t, n.s.w, 11e9)
	assert.False(t, n.s.members[0].proc.KillPending())
}

// The probes of runs with mixed versions are counted.
func TestMixedVersionCoverageProbesAreCounted(t *testing.T) {
	begin := func(m *machine, at int64) *process {
		advance(t, m.w, at)
		m.proc.Kill()
		m.start()
		return m.proc
	}
	n := testNemesis(t)
	w, m := n.s.w, n.s.members
	w.plan.Upgrades = []int64{10, plan.Never, 0}
	m[0].Incarnation = 0
	m[1].Incarnation = 0
	old := begin(m[0], 0)
	kept := begin(m[1], 0)
	fresh := begin(m[2], 0)
	w.mixedCommit(old, true) // local snapshot from the same version
	w.mixedVote(old, true)
	for _, p := range []*process{old, kept, fresh} {
		w.mixedRole(p, "follower")
	}
	w.mixedCommit(old, false)
	w.mixedCommit(fresh, true) // no leader is known
	assert.Equal(t, probeCounts{probeEarlierStart: 2}, w.probeCounts)
	w.mixedRole(kept, "leader")
	w.leader = m[1]
	w.mixedCommit(old, true)
	w.mixedCommit(fresh, true)
	assert.Equal(t, probeCounts{probeEarlierStart: 2, probeEarlierLeads: 1, probeInstallForward: 1}, w.probeCounts)

	clear(w.probeCounts)
	next := begin(m[0], 10)
	w.mixedCommit(next, true)
	w.mixedVote(next, true)
	w.mixedVote(next, false)
	w.mixedRole(next, "follower")
	w.mixedRole(next, "leader")
	w.leader = m[0]
	w.mixedCommit(kept, true)
	w.mixedCommit(fresh, true)
	assert.Equal(t, probeCounts{
		probeUpgrade:         1,
		probeVoteAcross:      1,
		probeSnapshotAcross:  1,
		probeUpgradedLeader:  1,
		probePresentLeads:    1,
		probeInstallBackward: 1,
	}, w.probeCounts)
	again := begin(m[0], 20)
	w.mixedVote(again, true)
	w.mixedCommit(again, true)
	w.mixedRole(again, "follower")
	assert.Len(t, w.probeCounts, 6, "nothing there is of the earlier version any more")
	assert.Equal(t, 1, w.probeCounts[probeUpgrade])
	for name := range w.probeCounts {
		assert.Contains(t, MixedProbes(), name)
	}
	assert.Len(t, MixedProbes(), 10)
	assert.Equal(t, []jepsen.Outage{{Member: "m1", To: 10}, {Member: "m2", To: math.MaxInt64}}, w.outages,
		"of the earlier version")
}
