//go:build gate

package sim

import (
	"bytes"
	"math"
	"testing"

	"holdfast/jepsen"
	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// toyBefore returns the toy module with a different hash but the same behavior. Only an unused message differs, so the
// code need not be compiled again.
func toyBefore() []byte {
	return bytes.Replace(toy, []byte("all goroutines are asleep"), []byte("All goroutines are asleep"), 1)
}

// exitsImmediately is an empty WebAssembly module.
var exitsImmediately = []byte("\x00asm\x01\x00\x00\x00")

// mixedOptions returns the options for a toy run in which m1 is upgraded, m2 is not, and m3 starts on the current
// version.
func mixedOptions(before []byte) Options {
	o := toyOptions(6, "good")
	o.Before = before
	o.Runtime = nil
	o.Decisions.Plan.Upgrades = []int64{5e9, plan.Never, 0}
	return o
}

// A member is upgraded on schedule and keeps its disk. The log records both modules and reproduces the run.
func TestUpgradedMemberKeepsDiskAndRunReplays(t *testing.T) {
	var timeline, log bytes.Buffer
	o := mixedOptions(toyBefore())
	require.NotEqual(t, engine.ModuleHash(o.Module), engine.ModuleHash(o.Before))
	o.Timeline = &timeline
	o.Log = &log
	first, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, VerdictOK, first.Verdict, first.Detail)
	for _, line := range []string{
		"0.000000  m1    start       incarnation 1, earlier version\n",
		"0.030000  m2    start       incarnation 1, earlier version\n",
		"0.060000  m3    start       incarnation 1, current version\n",
		"1.000000  c1    start       incarnation 1\n",
		"5.000000  m1    upgrade     ",
		"m1    restart     incarnation 2, upgraded\n",
		"m1    restart     incarnation 3, current version\n",
	} {
		assert.Contains(t, timeline.String(), line)
	}
	assert.Equal(t, 2, first.Probes[probeEarlierStart])
	assert.Equal(t, 1, first.Probes[probeUpgrade])
	assert.Equal(t, 2, first.Probes[probeUpgradedLeader], "it leads again after the kill")
	assert.Contains(t, first.Line(), " before="+engine.ModuleHash(o.Before)+" ")

	d, err := ReadDecisions(&log)
	require.NoError(t, err)
	assert.Equal(t, engine.ModuleHash(o.Before), d.Before)
	assert.True(t, d.Unmodified)
	o.Timeline = nil
	o.Log = nil
	o.Decisions = d
	o.Runtime, err = engine.NewRuntime(t.Context(), o.CacheDir, o.Modules()...)
	require.NoError(t, err)
	defer func() { require.NoError(t, o.Runtime.Close(t.Context())) }()
	again, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, first.Line(), again.Line())

	// A single-version log replays identically with or without the earlier module.
	alone, err := Run(t.Context(), toyOptions(6, "good"))
	require.NoError(t, err)
	o.Decisions = toyOptions(6, "good").Decisions
	beside, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, alone.Line(), beside.Line())
	assert.NotEqual(t, first.Hash, alone.Hash)
}

// Only members on the earlier version run the earlier module.
func TestOldMembersRunOldModule(t *testing.T) {
	o := mixedOptions(exitsImmediately)
	o.Decisions.Plan.Upgrades = []int64{0, 0, plan.Never}
	rep, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, VerdictCrash, rep.Verdict)
	assert.Equal(t, "m3 stopped unexpectedly: exit status 0", rep.Detail)
}

// A plan with upgrades needs the earlier module, and valid times.
func TestInvalidUpgradesAreRejected(t *testing.T) {
	o := mixedOptions(nil)
	_, err := Run(t.Context(), o)
	require.ErrorIs(t, err, ErrOptions)
	o = mixedOptions([]byte("no module"))
	_, err = Run(t.Context(), o)
	require.ErrorIs(t, err, ErrModule)
	o = mixedOptions(exitsImmediately)
	o.Runtime, err = engine.NewRuntime(t.Context(), o.CacheDir, toy, []byte(idleGuest))
	require.NoError(t, err)
	_, err = Run(t.Context(), o)
	require.NoError(t, o.Runtime.Close(t.Context()))
	require.ErrorIs(t, err, ErrOptions)
	for want, upgrades := range map[string][]int64{
		"got 2 upgrades; expected none or one per member (3)": {0, 0},
		"upgrades: -2 is out of range for m2":                 {0, -2, 0},
		"upgrades: 86400000000001 is out of range for m3":     {0, 0, int64(plan.MaxDuration) + 1},
	} {
		p := drawn(1, 3).Plan
		p.Upgrades = upgrades
		assert.ErrorContains(t, p.Check(), want)
	}
}

// An upgrade kills only a process of the earlier version. It is postponed after a wipe and skipped in the quiet period.
func TestUpgradeIsPostponedAfterWipe(t *testing.T) {
	n := testNemesis(t)
	w := n.s.w
	w.plan.Upgrades = []int64{2e9, 1, plan.Never}
	for _, m := range n.s.members[:2] {
		m.proc.earlier = true
	}
	planUpgrades(n)
	n.noFaultsUntil = 1e9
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
