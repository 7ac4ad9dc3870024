//go:build gate

package sim

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each process has its own delay rate, and the rates span all orders of magnitude.
func TestDelayRateVariesPerProcess(t *testing.T) {
	drawn := map[string]bool{}
	for incarnation := range 200 {
		drawn[draws(7).delays(life(1, incarnation))] = true
	}
	assert.Len(t, drawn, maxDelayShift-minDelayShift)
	for share := range drawn {
		n, err := strconv.Atoi(share)
		require.NoError(t, err)
		assert.True(t, n >= 1<<minDelayShift && n < 1<<maxDelayShift, share)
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
