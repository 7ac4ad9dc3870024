package main

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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

// If the guest always crashes, its log shrinks to an empty one that can still be replayed.
func TestShrinkReducesUnconditionalCrashToEmptyLog(t *testing.T) {
	module := noGuest(t)
	log, _ := writeRun(t, module)
	out := filepath.Join(t.TempDir(), "small.log")
	code, stdout, stderr := call(t, "shrink", "--module", module, "--cache", t.TempDir(), "--out", out, log)
	require.Zero(t, code, stderr)
	assert.Regexp(t, `5 members, \S+s: verdict=crash fired=crash\n`, stdout) // the seed determines the duration
	assert.Contains(t, stdout, "0 faults, 1 client (")
	assert.Contains(t, stdout, ", 1 operation per second, 1 member, 5.6s\n")
	assert.Contains(t, stdout, "the log cannot be reduced further\n")
	assert.Contains(t, stdout, "holdfast-sim replay --module "+module+" "+out+"\n")
	code, stdout, _ = call(t, "replay", "--module", module, out)
	assert.Equal(t, sim.VerdictCrash.ExitCode(), code)
	assert.Contains(t, stdout, "log unmodified")
	assert.Contains(t, stdout, "hash: matches the recording")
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

// A sweep reads the reports, logs and exit statuses of real worker processes.
func TestSweepCollectsResultsFromWorkerProcesses(t *testing.T) {
	keep := t.TempDir()
	code, stdout, stderr := call(t, "sweep", "--from", "0x10", "--seeds", "2", "--nodes", "4", "--duration", "8s",
		"--module", noGuest(t), "--cache", t.TempDir(), "--keep", keep)
	assert.Equal(t, 12, code, stderr)
	assert.Contains(t, stdout, "seed=0x10 verdict=crash fired=crash\n")
	assert.Contains(t, stdout, "seed=0x11 verdict=crash fired=crash\n")
	assert.Contains(t, lastLine(stdout), "sweep from=0x10 seeds=2 passed=0 failed=2 undecided=0 module=")
	said, err := os.ReadFile(filepath.Join(keep, "0x11.out"))
	require.NoError(t, err)
	assert.Contains(t, string(said), "verdict=crash")

	log := filepath.Join(keep, "0x10.log")
	_, err = os.Stat(log)
	require.NoError(t, err)
}

func TestWorkerRejectsInvalidInput(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self, "worker")
	cmd.Stdin = strings.NewReader("run --seed 1\n")
	out, err := cmd.CombinedOutput()
	var ended *exec.ExitError
	require.ErrorAs(t, err, &ended)
	assert.Equal(t, program.ExitUsage, ended.ExitCode())
	assert.Contains(t, string(out), "task: ")
}
