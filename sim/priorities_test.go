//go:build gate

package sim

import (
	"bytes"
	"strings"
	"testing"

	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
