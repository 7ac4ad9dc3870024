//go:build gate

package sim

import (
	"testing"

	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Reusing an engine does not affect a run, even if the previous run was stopped with live processes.
func TestEngineReuseDoesNotAffectRun(t *testing.T) {
	o := toyOptions(6, "good")
	o.Runtime = nil
	alone, err := Run(t.Context(), o)
	require.NoError(t, err)

	o.Runtime, err = engine.NewRuntime(t.Context(), o.CacheDir, o.Modules()...)
	require.NoError(t, err)
	defer func() { require.NoError(t, o.Runtime.Close(t.Context())) }()
	for range 2 {
		half := o
		half.UntilStep = alone.Counts.Steps / 2
		_, err = Run(t.Context(), half)
		require.NoError(t, err)
		again, err := Run(t.Context(), o)
		require.NoError(t, err)
		assert.Equal(t, alone.Hash, again.Hash)
		assert.Equal(t, alone.Counts.Steps, again.Counts.Steps)
	}
	assert.False(t, o.Runtime.Lost())
}

// A runtime for another module is rejected, and so is an invalid module.
func TestMismatchedRuntimeIsRejected(t *testing.T) {
	runtime, err := engine.NewRuntime(t.Context(), "", []byte(idleGuest))
	require.NoError(t, err)
	defer func() { require.NoError(t, runtime.Close(t.Context())) }()
	o := Options{
		Options: plan.Options{Seed: 3, Nodes: 3, Duration: plan.MinDuration},
		Module:  []byte("another"),
		Runtime: runtime,
	}
	_, err = Run(t.Context(), o)
	require.ErrorIs(t, err, ErrOptions)
	o.Runtime = nil
	_, err = Run(t.Context(), o)
	require.ErrorIs(t, err, ErrModule)
}
