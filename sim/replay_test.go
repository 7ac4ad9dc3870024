//go:build gate

package sim

import (
	"bytes"
	"testing"

	"holdfast/sim/engine"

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
		o.Duration = MinDuration
		o.Decisions = d
		_, err := Run(t.Context(), o)
		require.ErrorIs(t, err, ErrOptions)
		assert.ErrorContains(t, err, "stops at step 100")
	}
	assert.Zero(t, log.Len())
}

// A postponed or abandoned destruction replays identically.
func TestPostponedDiskDestructionReplaysIdentically(t *testing.T) {
	wipe := func(id int, member string, down int64) Fault {
		return Fault{ID: id, Kind: "wipe", At: 7_000_000_000, For: down, Member: member}
	}
	for name, wipes := range map[string][]Fault{
		"it comes later":                {wipe(2, "m3", 300_000_000)},
		"it never comes":                {wipe(2, "m3", 1_300_000_000)},
		"the second of two comes first": {wipe(2, "m3", 300_000_000), wipe(3, "m2", 300_000_000)},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			o := toyOptions(6, "good")
			o.Log = &log
			o.Decisions.Faults = append(wipes, Fault{
				ID:     1,
				Kind:   "isolate",
				At:     6_500_000_000,
				For:    1_800_000_000,
				Member: "m1",
			})
			first, err := Run(t.Context(), o)
			require.NoError(t, err)
			d, err := ReadDecisions(&log)
			require.NoError(t, err)
			require.Len(t, d.Faults, 1+len(wipes))
			assert.Equal(t, int64(7_000_000_000), d.Faults[1].At, "at its original time")
			o.Log = nil
			o.Decisions = d
			again, err := Run(t.Context(), o)
			require.NoError(t, err)
			assert.Equal(t, first.Line(), again.Line())
			assert.Equal(t, 1, again.Counts.Faults["isolate"])
		})
	}
}
