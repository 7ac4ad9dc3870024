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

// Only the same simulator build must reproduce a log's hash. With another build, the run's own verdict stands.
func TestReplayIgnoresHashMismatchFromDifferentBuild(t *testing.T) {
	play := func(recorded, now string) *Report {
		o := toyOptions(6, "good")
		d := *o.Decisions
		// No run has this hash.
		d.Module = engine.ModuleHash(o.Module)
		d.Commit = recorded
		d.Hash = 1
		d.Unmodified = true
		o.Decisions = &d
		o.Commit = now
		rep, err := Run(t.Context(), o)
		require.NoError(t, err)
		return rep
	}
	for _, c := range []struct {
		recorded, now string
		want          Verdict
	}{
		{"aaaa", "aaaa", VerdictNondeterminism},
		{"", "aaaa", VerdictNondeterminism},
		{"aaaa", "unknown", VerdictNondeterminism},
		{"aaaa", "bbbb", VerdictOK},
		{"aaaa", "aaaa-dirty", VerdictOK},
	} {
		rep := play(c.recorded, c.now)
		assert.Equal(t, c.want, rep.Verdict, "%q, then %q", c.recorded, c.now)
		if c.want == VerdictOK {
			assert.Contains(t, rep.Detail, "recorded at commit "+c.recorded+", and the simulator at commit "+c.now)
			assert.Contains(t, rep.Detail, "checked: ", "and what it was before")
		}
	}
}

// A run that is stopped early cannot write a log, even if it is a replay.
func TestPartialRunCannotWriteDecisionLog(t *testing.T) {
	var log bytes.Buffer
	o := toyOptions(6, "good")
	o.UntilStep = 100
	o.Log = &log
	for _, d := range []*Decisions{o.Decisions, nil} {
		o.Nodes = 3
		o.Duration = plan.MinDuration
		o.Decisions = d
		_, err := Run(t.Context(), o)
		require.ErrorIs(t, err, ErrOptions)
		assert.ErrorContains(t, err, "stops at step 100")
	}
	assert.Zero(t, log.Len())
}
