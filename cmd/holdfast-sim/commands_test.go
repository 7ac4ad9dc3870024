package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim"
	"holdfast/sim/plan"
	"holdfast/sim/sweep"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"
)

// A failed run also writes a report, which contains the error and no successful verdict.
func TestFailedRunWritesReport(t *testing.T) {
	name := filepath.Join(t.TempDir(), "report.json")
	err := writeReport(name, sweep.Scenario{Options: plan.Options{Seed: 7, Nodes: 3}}, sim.Options{}, nil, sim.ErrUntested)
	require.ErrorIs(t, err, sim.ErrUntested)
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	var got sweep.Result
	require.NoError(t, json.Unmarshal(text, &got))
	assert.EqualValues(t, "failed", got.Verdict)
	assert.Equal(t, sim.ErrUntested.Error(), got.Detail)

	require.ErrorContains(t,
		writeReport(filepath.Join(name, "below"), sweep.Scenario{}, sim.Options{}, &sim.Report{}, nil), "write report")
	require.NoError(t, writeReport("", sweep.Scenario{}, sim.Options{}, nil, nil))
}

// The run command parses a scenario's arguments back into the same scenario.
func TestScenarioArgsRoundTrip(t *testing.T) {
	for _, want := range []sweep.Scenario{
		{Options: plan.Options{Seed: 1, Nodes: 3, Duration: time.Minute}, Module: sweep.DefaultModule},
		{
			Options: plan.Options{Seed: 1 << 63, Nodes: 7, Duration: 8 * time.Second, Workloads: []string{"register", "ttl"}, Faults: []string{}, OpsPerSecond: 50},
			Module:  "m.wasm",
		},
		{
			Options: plan.Options{Seed: 2, Nodes: 3, Duration: time.Minute},
			Module:  sweep.DefaultModule,
			Before:  "before.wasm",
		},
		{
			Options: plan.Options{Seed: 0, Nodes: 5, Duration: 90 * time.Second, Workloads: []string{}, Faults: []string{"kill"}},
			Module:  "a b.wasm",
		},
	} {
		var got sweep.Scenario
		c := &cli.Command{
			Name: "run",
			Flags: append(append(seedFlags(), scenarioFlags(defaultDuration)...),
				append(moduleFlags(), beforeFlags()...)...),
			Action: func(_ context.Context, c *cli.Command) (err error) {
				if got, err = readScenario(c); err == nil {
					got.Seed, err = readSeed(c, "seed")
				}
				return err
			},
		}
		require.NoError(t, c.Run(t.Context(), append([]string{"run"}, want.Args()...)))
		want.Timeout = 10 * time.Minute
		want.Commit = program.Revision()
		assert.Equal(t, want, got)
	}
}

func TestShrinkRejectsInvalidArguments(t *testing.T) {
	module := noGuest(t)
	log, _ := writeRun(t, module)
	for want, args := range map[string][]string{
		"log: missing argument":       {},
		"shrink takes a single FILE":  {log, log},
		"budget: invalid value 0s":    {"--budget", "0s", log},
		"out: open":                   {"--out", filepath.Join(t.TempDir(), "none", "small.log"), log},
		"wall: invalid value -1s":     {"--wall", "-1s", log},
		"jobs: invalid value 0":       {"--jobs", "0", log},
		"module: open":                {"--passes", "nowhere.wasm", log},
		"specify the matching module": {"--module", otherGuest(t), log},
		"log: open nowhere.log":       {"nowhere.log"},
	} {
		all := append([]string{"shrink", "--module", module}, args...)
		code, _, stderr := call(t, all...)
		assert.Equal(t, program.ExitUsage, code, "%s: %s", want, stderr)
		assert.Contains(t, stderr, want)
	}
}
