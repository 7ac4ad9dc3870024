//go:build gate

package sim

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// One seed in three uses priorities, covering all round lengths and point counts. The rest of the plan is unaffected.
func TestOneThirdOfSeedsUsePriorityScheduling(t *testing.T) {
	const seeds = 600
	ranked := 0
	points := map[int64]bool{}
	short := false
	long := false
	for seed := range uint64(seeds) {
		o := Options{Seed: seed, Nodes: 3, Duration: MinDuration}
		p := Derive(o)
		require.NoError(t, p.check())
		if p.Priorities != (Priorities{}) {
			ranked++
			points[p.Priorities.Points] = true
			short = short || p.Priorities.Steps < 256
			long = long || p.Priorities.Steps >= 1<<16
		}
		o.Schedule = SchedulePriority
		requested := Derive(o)
		assert.Positive(t, requested.Priorities.Steps)
		assert.Contains(t, strings.Join(requested.Lines(), "\n"), "schedule=priority, ")
		o.Schedule = ScheduleUniform
		plain := Derive(o)
		assert.Zero(t, plain.Priorities)
		assert.Contains(t, strings.Join(plain.Lines(), "\n"), "schedule=uniform")
		p.Priorities = Priorities{}
		requested.Priorities = Priorities{}
		assert.Equal(t, plain, p)
		assert.Equal(t, plain, requested)
	}
	assert.InDelta(t, seeds/3, ranked, seeds/15)
	assert.Len(t, points, maxPoints)
	assert.True(t, short && long)
}

// Priorities change the run, and its decision log reproduces it.
func TestRunWithPrioritySchedulingIsReproducible(t *testing.T) {
	play := func(p Priorities) (*Report, *Decisions) {
		var log bytes.Buffer
		o := toyOptions(6, "good")
		o.Decisions.Plan.Priorities = p
		o.Log = &log
		rep, err := Run(t.Context(), o)
		require.NoError(t, err)
		require.Equal(t, VerdictOK, rep.Verdict, rep.Detail)
		assert.Equal(t, p != (Priorities{}), strings.Contains(log.String(), `"priorities":{"steps":`))
		d, err := ReadDecisions(&log)
		require.NoError(t, err)
		return rep, d
	}
	uniform, _ := play(Priorities{})
	first, log := play(Priorities{Steps: 100, Points: 3})
	assert.NotEqual(t, uniform.Hash, first.Hash)
	o := toyOptions(6, "good")
	o.Decisions = log
	again, err := Run(t.Context(), o)
	require.NoError(t, err)
	assert.Equal(t, first.Line(), again.Line())
}

// An old log defaults to uniform scheduling with goroutine delays enabled.
func TestOldLogsDefaultToUniformSchedule(t *testing.T) {
	logs, err := filepath.Glob("report/testdata/decisions/*.log")
	require.NoError(t, err)
	require.NotEmpty(t, logs)
	for _, name := range logs {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		d, err := ReadDecisions(bytes.NewReader(text))
		require.NoError(t, err, name)
		assert.Equal(t, bytes.Contains(text, []byte(`"no_delays":true`)), d.Plan.NoDelays, name)
		if !bytes.Contains(text, []byte(`"priorities"`)) {
			assert.Zero(t, d.Plan.Priorities, name)
		}
	}
}
