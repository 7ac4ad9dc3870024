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

// Half of the runs have interrupts, which differ for each process.
func TestInterruptsAreDrawn(t *testing.T) {
	off := 0
	drawn := map[string]bool{}
	for seed := range 100 {
		if !Derive(Options{Seed: uint64(seed), Nodes: MinNodes, Duration: MinDuration, Faults: []string{}}).Preempts {
			off++
		}
		drawn[draws(seed).interrupts(life(1, 1), false)] = true
	}
	assert.InDelta(t, 50, off, 20)
	require.Len(t, drawn, 100)
}

// Each process has its own delay rate, and the rates span all orders of magnitude.
func TestLatenessIsDrawnForEachLife(t *testing.T) {
	drawn := map[string]bool{}
	for incarnation := range 200 {
		drawn[draws(7).lateness(life(1, incarnation))] = true
	}
	assert.Len(t, drawn, maxDelayShift-minDelayShift)
	for share := range drawn {
		n, err := strconv.Atoi(share)
		require.NoError(t, err)
		assert.True(t, n >= 1<<minDelayShift && n < 1<<maxDelayShift, share)
	}
}

// Setting Punctual changes the run, which still replays deterministically.
func TestReplayPunctual(t *testing.T) {
	play := func(punctual bool) (*Report, *Decisions, string) {
		var log bytes.Buffer
		o := toyOptions(6, "good")
		o.Decisions.Plan.Punctual = punctual
		o.Log = &log
		head := strings.Join(o.Decisions.Plan.Lines(), "\n")
		rep, err := Run(t.Context(), o)
		require.NoError(t, err)
		require.Equal(t, VerdictOK, rep.Verdict, rep.Detail)
		d, err := ReadDecisions(&log)
		require.NoError(t, err)
		assert.Equal(t, punctual, d.Plan.Punctual)
		return rep, d, head
	}
	late, _, head := play(false)
	assert.NotContains(t, head, "no delayed wake-ups")
	punctual, log, head := play(true)
	assert.Contains(t, head, ", no delayed wake-ups")
	assert.NotEqual(t, late.Hash, punctual.Hash)
	o := toyOptions(6, "good")
	o.Decisions = log
	again, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, punctual.Line(), again.Line())
}
