//go:build gate

package sim

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"

	"holdfast/jepsen"
	"holdfast/sim/fault"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// toyOptions returns the options of a run in which the first member is isolated and, later, killed.
func toyOptions(seed uint64, mode string) Options {
	d := Decisions{Seed: seed, Plan: plan.Plan{
		Nodes:           3,
		LatencyMinNanos: 1e5,
		LatencyMaxNanos: 1e6,
		SyncMinNanos:    1e5,
		SyncMaxNanos:    1e6,
		Knobs:           drawn(seed, 3).Plan.Knobs, // valid, but ignored by the toy store
		Workloads:       []plan.Work{{Name: "register", Clients: 4}},
		OpsPerSecond:    50,
		TimeoutNanos:    1e9,
		QuietAtNanos:    8.4e9,
		EndNanos:        12e9,
	}}
	d.Faults = []fault.Fault{
		{
			ID:      1,
			Action:  fault.Partition,
			Variant: fault.Isolate,
			Trigger: fault.Trigger{At: 3e9},
			Target:  fault.Target{Role: fault.Any, Member: 1},
			For:     1_500_000_000,
		},
		{
			ID:      2,
			Action:  fault.Kill,
			Trigger: fault.Trigger{At: 6e9},
			Target:  fault.Target{Role: fault.Any, Member: 1},
			For:     1e9,
		},
	}
	return Options{Module: toy, Runtime: toyRuntime, CacheDir: cacheDir, memberArgs: []string{mode}, Decisions: &d}
}

// Each failure mode of the toy store produces the matching verdict, and a correct store passes.
func TestRunVerdictMatchesInjectedFailure(t *testing.T) {
	defer goleak.VerifyNone(t)
	for mode, want := range map[string]Verdict{
		"good":      VerdictOK,
		"split":     VerdictSafety,
		"forgetful": VerdictSafety,
		"stuck":     VerdictLiveness,
		"crash":     VerdictCrash,
	} {
		t.Run(mode, func(t *testing.T) {
			var timeline, logs bytes.Buffer
			o := toyOptions(5, mode)
			o.Timeline = &timeline
			o.Logs = &logs
			rep, err := Run(t.Context(), o)
			require.NoError(t, err)
			assert.Equal(t, want, rep.Verdict, "%s\n%s\n%s", rep.Detail, &timeline, &logs)
			if mode == "good" {
				assert.Positive(t, rep.Counts.Kills, "choose another seed")
				assert.Positive(t, rep.Counts.Partitions, "choose another seed")
				assert.Greater(t, rep.OK, 100)
				for _, what := range []string{"start", "leader", "isolate", "heal", "killed", "restart", "quiet"} {
					assert.Contains(t, timeline.String(), what)
				}
			}
		})
	}
}

// A run matches its own trace and diverges from the trace of another seed.
func TestRunDetectsDivergenceFromRecordedTrace(t *testing.T) {
	o := toyOptions(6, "good")
	o.Record = true
	first, err := Run(t.Context(), o)
	require.NoError(t, err)
	o.Record = false
	o.Against = first.Trace
	second, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, first.Line(), second.Line())
	assert.Nil(t, second.Diverged)

	other := toyOptions(7, "good")
	other.Against = first.Trace
	rep, err := Run(t.Context(), other)
	require.NoError(t, err)
	assert.Equal(t, VerdictNondeterminism, rep.Verdict)
	assert.Contains(t, rep.Detail, "step ")
}

// A decision log reproduces its run, and removing a fault changes the run. An edited log is not mistaken for
// nondeterminism.
func TestDecisionLogReproducesRun(t *testing.T) {
	var log bytes.Buffer
	o := toyOptions(6, "good")
	o.Log = &log
	first, err := Run(t.Context(), o)
	require.NoError(t, err)
	d, err := ReadDecisions(&log)
	require.NoError(t, err)
	require.NotEmpty(t, d.Faults)
	o.Log = nil
	o.Decisions = d
	again, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, first.Line(), again.Line())

	edited := *d
	edited.Faults = d.Faults[1:]
	edited.Unmodified = false
	o.Decisions = &edited
	other, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, VerdictOK, other.Verdict, other.Detail)
	assert.NotEqual(t, first.Hash, other.Hash)

	edited.Unmodified = true // but the hash belongs to a different run
	checkReplay, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, VerdictNondeterminism, checkReplay.Verdict)
}

// A run that is stopped at a step prints the state of all machines.
func TestRunStoppedAtStepPrintsMachines(t *testing.T) {
	var timeline bytes.Buffer
	o := toyOptions(6, "good")
	o.UntilStep = 20_000
	o.Timeline = &timeline
	rep, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.GreaterOrEqual(t, rep.Counts.Steps, uint64(20_000))
	assert.Contains(t, timeline.String(), "  state  ")
	assert.Contains(t, rep.Detail, "stopped at step")
}

// A run that exceeds the real-time limit ends with VerdictTimeout.
func TestWallTimeLimitEndsRunWithTimeout(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(ErrWallTime)
	rep, err := Run(ctx, toyOptions(6, "good"))
	require.NoError(t, err)
	assert.Equal(t, VerdictTimeout, rep.Verdict)
}

// writerFunc is a function that implements io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// If the real-time limit expires during a turn, the turn completes and no process is leaked.
func TestWallTimeLimitLeaksNoRunningProcess(t *testing.T) {
	defer goleak.VerifyNone(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	o := toyOptions(6, "good")
	o.HashLog = writerFunc(func(b []byte) (int, error) { // called during a host call of some process
		cancel(ErrWallTime)
		return len(b), nil
	})
	rep, err := Run(ctx, o)
	require.NoError(t, err)
	assert.Equal(t, VerdictTimeout, rep.Verdict)
}

// Invalid options are rejected with a descriptive error.
func TestInvalidRunOptionsAreRejected(t *testing.T) {
	for want, o := range map[string]Options{
		"nodes: 8":    {Options: plan.Options{Nodes: 8, Duration: plan.MinDuration}, Module: toy},
		"duration: 0": {Options: plan.Options{Nodes: 3}, Module: toy},
		"schedule: ":  {Options: plan.Options{Nodes: 3, Duration: plan.MinDuration, Schedule: "fifo"}, Module: toy},
		"0 bytes":     {Options: plan.Options{Nodes: 3, Duration: plan.MinDuration}},
		"compile":     {Options: plan.Options{Nodes: 3, Duration: plan.MinDuration}, Module: []byte("\x00asm, not really")},
	} {
		_, err := Run(t.Context(), o)
		require.ErrorContains(t, err, want)
	}
}

// Recording does not affect the run, and the recording is consistent with the report.
func TestRecordingDoesNotAffectRun(t *testing.T) {
	o := toyOptions(6, "good")
	o.Record = true
	blind, err := Run(t.Context(), o)
	require.NoError(t, err)
	rec := &Recording{}
	o.Record = false
	o.Against = blind.Trace
	o.Recording = rec
	seen, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, blind.Line(), seen.Line())
	assert.Nil(t, seen.Diverged)

	assert.Equal(t, []string{"m1", "m2", "m3"}, rec.Members)
	counted := slices.DeleteFunc(slices.Clone(rec.History), func(o jepsen.Operation) bool { return isDeliberateRejection(&o) })
	assert.Len(t, counted, seen.OK+seen.Failed+seen.Unknown)
	assert.NotEmpty(t, rec.Messages)
	require.NotNil(t, rec.Run)
	require.Len(t, rec.Faults, 2)
	isolate, kill := rec.Faults[0], rec.Faults[1]
	assert.Equal(t, "partition/isolate", isolate.Name())
	assert.Equal(t, []int64{3e9, 4.5e9, 6e9}, []int64{isolate.At, isolate.End, kill.At})
	killed := 0
	for _, a := range rec.Events {
		if a.What == "killed" {
			killed++
			assert.Equal(t, "m1", a.Who)
		}
	}
	assert.Equal(t, seen.Counts.Kills, killed)
	for _, m := range rec.Messages {
		assert.True(t, m.Arrived == 0 || m.Arrived > m.Sent && m.Arrived >= m.Due, "%+v", m)
	}
}

// Setting NoDelays changes the run, which still replays deterministically.
func TestRunWithoutSchedulingDelaysIsReproducible(t *testing.T) {
	play := func(noDelays bool) (*Report, *Decisions, string) {
		var log bytes.Buffer
		o := toyOptions(6, "good")
		o.Decisions.Plan.NoDelays = noDelays
		o.Log = &log
		head := strings.Join(o.Decisions.Plan.Lines(), "\n")
		rep, err := Run(t.Context(), o)
		require.NoError(t, err)
		require.Equal(t, VerdictOK, rep.Verdict, rep.Detail)
		d, err := ReadDecisions(&log)
		require.NoError(t, err)
		assert.Equal(t, noDelays, d.Plan.NoDelays)
		return rep, d, head
	}
	late, _, head := play(false)
	assert.NotContains(t, head, "no delayed wake-ups")
	noDelays, log, head := play(true)
	assert.Contains(t, head, ", no delayed wake-ups")
	assert.NotEqual(t, late.Hash, noDelays.Hash)
	o := toyOptions(6, "good")
	o.Decisions = log
	again, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, noDelays.Line(), again.Line())
}

// Priorities change the run, and its decision log reproduces it.
func TestRunWithPrioritySchedulingIsReproducible(t *testing.T) {
	play := func(p plan.Priorities) (*Report, *Decisions) {
		var log bytes.Buffer
		o := toyOptions(6, "good")
		o.Decisions.Plan.Priorities = p
		o.Log = &log
		rep, err := Run(t.Context(), o)
		require.NoError(t, err)
		require.Equal(t, VerdictOK, rep.Verdict, rep.Detail)
		assert.Equal(t, p != (plan.Priorities{}), strings.Contains(log.String(), `"priorities":{"steps":`))
		d, err := ReadDecisions(&log)
		require.NoError(t, err)
		return rep, d
	}
	uniform, _ := play(plan.Priorities{})
	first, log := play(plan.Priorities{Steps: 100, Points: 3})
	assert.NotEqual(t, uniform.Hash, first.Hash)
	o := toyOptions(6, "good")
	o.Decisions = log
	again, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, first.Line(), again.Line())
}
