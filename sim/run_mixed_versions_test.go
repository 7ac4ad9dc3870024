//go:build gate

package sim

import (
	"bytes"
	"testing"

	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// exitsImmediately is an empty WebAssembly module.
var exitsImmediately = []byte("\x00asm\x01\x00\x00\x00")

// toyBefore returns the toy module with a different hash but the same behavior. Only an unused message differs, so the
// code need not be compiled again.
func toyBefore() []byte {
	return bytes.Replace(toy, []byte("all goroutines are asleep"), []byte("All goroutines are asleep"), 1)
}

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
