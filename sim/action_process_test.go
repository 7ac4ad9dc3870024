//go:build gate

package sim

import (
	"bytes"
	"testing"

	"holdfast/sim/fault"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A member that is signaled exits with status 0 and restarts. A member that does not listen for the signal keeps
// running.
func TestSignaledMemberExitsAndRestarts(t *testing.T) {
	for _, c := range []struct {
		behaviour string
		stops     int
	}{{"good", 0}, {"stoppable", 1}} {
		var timeline bytes.Buffer
		o := toyOptions(6, c.behaviour)
		o.Timeline = &timeline
		o.Decisions.Faults = []fault.Fault{{
			ID:      1,
			Action:  fault.Stop,
			Trigger: fault.Trigger{At: 3e9},
			Target:  fault.Target{Role: fault.Any, Member: 1},
			For:     1e9,
		}}
		rep, err := Run(t.Context(), o)
		require.NoError(t, err)
		assert.Equal(t, VerdictOK, rep.Verdict, rep.Detail)
		assert.Equal(t, c.stops, rep.Counts.Stops, timeline.String())
		assert.Equal(t, c.stops, rep.Counts.Faults["stop"])
		assert.Zero(t, rep.Counts.Kills)
	}
}
