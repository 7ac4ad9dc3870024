//go:build gate

package mutant

import (
	"context"
	"errors"
	"testing"
	"time"

	"holdfast/sim"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// failsAt returns a Play in which one seed fails and each passing run takes ten CPU seconds.
func failsAt(red uint64, verdict sim.Verdict) RunFunc {
	return func(_ context.Context, _ string, seed uint64) (RunResult, error) {
		o := RunResult{Verdict: sim.VerdictOK, CPU: 10 * time.Second}
		if seed == red {
			o.Verdict = verdict
			o.Checker = "linearizable"
			o.Detail = "key /a: lost"
		}
		return o, nil
	}
}

func TestCampaignStopsAtFirstFailure(t *testing.T) {
	for _, verdict := range []sim.Verdict{sim.VerdictSafety, sim.VerdictLiveness, sim.VerdictCrash} {
		var reported []uint64
		c := Campaign{
			RunSeed:  failsAt(104, verdict),
			First:    100,
			OnResult: func(seed uint64, _ RunResult) { reported = append(reported, seed) },
		}
		s, err := c.Run(t.Context(), "m.wasm")
		require.NoError(t, err)
		assert.True(t, s.Caught)
		assert.Equal(t, 5, s.Seeds)
		assert.Equal(t, uint64(104), s.Seed)
		assert.Equal(t, 50*time.Second, s.CPU)
		assert.Equal(t, verdict, s.Result.Verdict)
		assert.Equal(t, "linearizable", s.Result.Checker)
		assert.Equal(t, []uint64{100, 101, 102, 103, 104}, reported)
	}
}

// An undecided run catches nothing, and is counted.
func TestCampaignIgnoresUndecidedRuns(t *testing.T) {
	for _, verdict := range []sim.Verdict{sim.VerdictTimeout, sim.VerdictNondeterminism} {
		s, err := Campaign{RunSeed: failsAt(2, verdict), Budget: 40 * time.Second}.Run(t.Context(), "m.wasm")
		require.NoError(t, err)
		assert.False(t, s.Caught)
		assert.Equal(t, 4, s.Seeds)
		assert.Equal(t, 1, s.Undecided)
	}
}

func TestCampaignStopsAtBudget(t *testing.T) {
	s, err := Campaign{RunSeed: failsAt(1_000_000, sim.VerdictSafety)}.Run(t.Context(), "m.wasm")
	require.NoError(t, err)
	assert.False(t, s.Caught)
	assert.Equal(t, 18, s.Seeds)
	assert.Equal(t, DefaultBudget, s.CPU)

	s, err = Campaign{RunSeed: failsAt(0, sim.VerdictSafety), Budget: time.Nanosecond}.Run(t.Context(), "m.wasm")
	require.NoError(t, err)
	assert.True(t, s.Caught, "one seed is played whatever the budget")

	free := func(context.Context, string, uint64) (RunResult, error) {
		return RunResult{Verdict: sim.VerdictOK}, nil
	}
	s, err = Campaign{RunSeed: free}.Run(t.Context(), "m.wasm")
	require.NoError(t, err)
	assert.Equal(t, maxSeeds, s.Seeds, "runs that cost nothing end too")
}

func TestCampaignStopsOnErrorOrCancellation(t *testing.T) {
	broken := errors.New("no such module")
	plays := 0
	c := Campaign{First: 16, RunSeed: func(context.Context, string, uint64) (RunResult, error) {
		plays++
		if plays == 3 {
			return RunResult{}, broken
		}
		return RunResult{Verdict: sim.VerdictOK}, nil
	}}
	s, err := c.Run(t.Context(), "m.wasm")
	require.ErrorIs(t, err, ErrCampaign)
	require.ErrorIs(t, err, broken)
	assert.ErrorContains(t, err, "0x12")
	assert.Equal(t, 2, s.Seeds)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = c.Run(ctx, "m.wasm")
	require.ErrorIs(t, err, context.Canceled)
}

var errFull = errors.New("disk full")

type full struct{}

func (full) Write([]byte) (int, error) { return 0, errFull }
