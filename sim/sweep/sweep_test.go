package sweep

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// played returns a sweep of fake outcomes: the given ones, and successful ones for all other seeds.
func played(t *testing.T, seeds uint64, special map[uint64]runResult) (*sweep, *bytes.Buffer) {
	t.Helper()
	var out bytes.Buffer
	return &sweep{
		Options: Options{
			Range:      Range{Scenario: Scenario{Options: plan.Options{Duration: time.Minute}, Module: "m.wasm"}, From: 1, Seeds: seeds, Jobs: 1},
			FailureDir: filepath.Join(t.TempDir(), "kept"),
		},
		module: "cafe", stdout: &out, bar: newProgress(&bytes.Buffer{}),
		play: func(_ context.Context, s Scenario) runResult {
			o, ok := special[s.Seed]
			if !ok {
				o = passedRun(s.Seed)
			}
			o.scenario = s
			if o.report != nil {
				o.report.Nodes = s.Nodes
			}
			return o
		},
	}, &out
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

func TestSweepExitCodeAndSummaryLine(t *testing.T) {
	dull := passedRun(0)
	dull.report.Stats = sim.Stats{}
	dulls := map[uint64]runResult{}
	for seed := range uint64(requiredFrom + 1) {
		dulls[seed] = dull
	}
	late := map[uint64]runResult{}
	for seed := range uint64(4) {
		late[seed] = undecided(seed)
	}
	untested := runResult{report: &Result{Verdict: verdictFailed, Detail: "nothing tested"}}
	for name, c := range map[string]struct {
		seeds   uint64
		special map[uint64]runResult
		code    int
		last    string
	}{
		"green": {seeds: 25, last: "sweep from=0x1 seeds=25 passed=25 failed=0 undecided=0 module=cafe verdict=ok"},
		"the lowest counts": {
			seeds:   5,
			special: map[uint64]runResult{3: failedRun(3, sim.VerdictLiveness), 4: failedRun(4, sim.VerdictSafety)},
			code:    11,
			last:    "sweep from=0x1 seeds=5 passed=3 failed=2 undecided=0 module=cafe verdict=liveness",
		},
		"a failed run": {
			seeds:   2,
			special: map[uint64]runResult{2: untested},
			code:    1,
			last:    "sweep from=0x1 seeds=2 passed=1 failed=1 undecided=0 module=cafe verdict=failed",
		},
		"a lost run": {
			seeds:   2,
			special: map[uint64]runResult{1: {err: errors.New("killed")}},
			code:    1,
			last:    "sweep from=0x1 seeds=2 passed=1 failed=1 undecided=0 module=cafe verdict=failed",
		},
		"nothing happened": {
			seeds:   requiredFrom,
			special: dulls,
			code:    1,
			last:    "sweep from=0x1 seeds=20 passed=20 failed=0 undecided=0 module=cafe verdict=untested",
		},
		"few seeds": {
			seeds:   requiredFrom - 1,
			special: dulls,
			last:    "sweep from=0x1 seeds=19 passed=19 failed=0 undecided=0 module=cafe verdict=ok",
		},
		"all undecided": {
			seeds:   3,
			special: late,
			code:    1,
			last:    "sweep from=0x1 seeds=3 passed=0 failed=0 undecided=3 module=cafe verdict=untested",
		},
		"one undecided": {
			seeds:   99,
			special: map[uint64]runResult{7: undecided(7)},
			code:    1,
			last:    "sweep from=0x1 seeds=99 passed=98 failed=0 undecided=1 module=cafe verdict=untested",
		},
		"one of few": {
			seeds:   9,
			special: map[uint64]runResult{7: undecided(7)},
			code:    1,
			last:    "sweep from=0x1 seeds=9 passed=8 failed=0 undecided=1 module=cafe verdict=untested",
		},
		"one in a hundred": {
			seeds:   100,
			special: map[uint64]runResult{7: undecided(7)},
			last:    "sweep from=0x1 seeds=100 passed=99 failed=0 undecided=1 module=cafe verdict=ok",
		},
	} {
		t.Run(name, func(t *testing.T) {
			sw, out := played(t, c.seeds, c.special)
			code, err := sw.run(t.Context())
			require.NoError(t, err)
			assert.Equal(t, c.code, code)
			assert.Equal(t, c.last, lastLine(out.String()))
		})
	}
}

// Undecided seeds fail a sweep regardless of its size and options. The output lists them with the command to rerun
// them.
func TestUndecidedSeedsFailSweep(t *testing.T) {
	sw, out := played(t, 3, map[uint64]runResult{1: undecided(1), 2: undecided(2), 3: undecided(3)})
	sw.Scenario.Faults = []string{"kill"}
	code, err := sw.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, out.String(),
		"missing: sweep: seeds from 0x1: all 3 runs were undecided: seeds undecided: 100.0 %; expected at most 1 %; use a shorter ")
	assert.Contains(t, out.String(),
		"seed=0x2 verdict=timeout fired=limit\n  no verdict in time by: linearizable\n  reproduce: bin/holdfast-sim run --seed 0x2 ")

	sw, out = played(t, 3, map[uint64]runResult{2: undecided(2)})
	sw.Scenario.Workloads = []string{"register"}
	code, err = sw.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, out.String(), "missing: seeds undecided: 33.3 %; expected at most 1 %\n")

	sw, out = played(t, 50, map[uint64]runResult{1: undecided(1)}) // time runs out after the first
	play := sw.play
	sw.play = func(ctx context.Context, s Scenario) runResult {
		sw.TimeLimit = 1
		return play(ctx, s)
	}
	code, err = sw.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, out.String(), "ran 1 of 50 seeds\n")
	assert.Contains(t, lastLine(out.String()), "undecided=1 module=cafe verdict=untested")

	bad := failedRun(2, sim.VerdictSafety)
	sw, out = played(t, 2, map[uint64]runResult{1: undecided(1), 2: bad})
	code, err = sw.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, 10, code, "what was found counts")
	assert.Contains(t, lastLine(out.String()), "verdict=safety")
}

// A failing seed is printed with the commands that repeat it, and its files are kept.
func TestSweepSavesFailedRuns(t *testing.T) {
	bad := failedRun(3, sim.VerdictSafety)
	bad.output = []byte("last words\n")
	bad.log = []byte("a log\n")
	sw, out := played(t, 4, map[uint64]runResult{3: bad})
	sw.Scenario.Faults = []string{"kill", "pause"}
	code, err := sw.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, 10, code)
	log := filepath.Join(sw.FailureDir, "0x3.log")
	assert.Contains(t, out.String(), "seed=0x3 verdict=safety fired=order\n  checker order:\n    lost\n"+
		"  reproduce: bin/holdfast-sim run --seed 0x3 --duration 1m0s --faults kill,pause --module m.wasm\n"+
		"  shrink:    bin/holdfast-sim shrink --module m.wasm "+log+"\n"+
		"  report:    bin/holdfast-sim report --module m.wasm "+log+"\n")
	for name, want := range map[string]string{log: "a log\n", filepath.Join(sw.FailureDir, "0x3.out"): "last words\n"} {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		assert.Equal(t, want, string(text))
	}

	sw, _ = played(t, 4, map[uint64]runResult{3: bad})
	sw.FailureDir = filepath.Join(log, "below a file")
	_, err = sw.run(t.Context())
	require.ErrorContains(t, err, "save seed 0x3")
}

func TestSweepPrintsTablesOnlyIfVerbose(t *testing.T) {
	sw, out := played(t, 4, nil)
	_, err := sw.run(t.Context())
	require.NoError(t, err)
	assert.Regexp(t, `^simulated 4m0s with \d+ operations and 12 faults\n2 of \d+ fault variants happened\neach seed .*\n  bin/holdfast-sim run --seed 0x.* --verbose\nsweep .* verdict=ok\n$`, out.String())

	sw, out = played(t, 4, nil)
	sw.Verbose = true
	_, err = sw.run(t.Context())
	require.NoError(t, err)
	assert.Contains(t, out.String(), "operations per CPU s")
	assert.Contains(t, out.String(), sim.Probes()[0])
}

func TestCompilationIgnoresTimeoutOfRuns(t *testing.T) {
	play := func(_ context.Context, s Scenario) runResult {
		assert.Equal(t, compileTimeout, s.Timeout)
		return passedRun(s.Seed)
	}
	require.NoError(t, warmCache(t.Context(), play, Scenario{Timeout: time.Second}, newProgress(&bytes.Buffer{})))
}

func TestSweepStopsOnFailureOrTimeLimit(t *testing.T) {
	sw, out := played(t, 9, map[uint64]runResult{2: failedRun(2, sim.VerdictCrash)})
	sw.StopAtFirst = true
	code, err := sw.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, 12, code)
	assert.Contains(t, out.String(), "ran 2 of 9 seeds\n")

	sw, out = played(t, 9, nil)
	sw.TimeLimit = 1 // expires immediately
	code, err = sw.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, exitFailed, code, "an empty sweep must not pass")
	assert.Contains(t, out.String(), "missing: sweep: seeds from 0x1: no run completed; increase --time")
	assert.Contains(t, out.String(), "verdict=untested\n")

	ctx, cancel := context.WithCancel(t.Context())
	sw, out = played(t, 9, nil)
	play := sw.play
	sw.play = func(ctx context.Context, s Scenario) runResult {
		if s.Seed == 3 {
			cancel()
		}
		return play(ctx, s)
	}
	code, err = sw.run(ctx)
	require.NoError(t, err)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, lastLine(out.String()), "seeds=2 passed=2 failed=0 undecided=0 module=cafe verdict=interrupted")
}

// The command that a sweep of mixed versions prints repeats the run.
func TestMixedVersionSweepPrintsWorkingReplayCommand(t *testing.T) {
	s := Scenario{Module: DefaultModule}
	assert.Equal(t, "bin/holdfast-sim replay a.log", s.logCommand("replay", "a.log"))
	s.Module = "m.wasm"
	s.Before = "b.wasm"
	assert.Equal(t, "bin/holdfast-sim replay --module m.wasm --before b.wasm a.log", s.logCommand("replay", "a.log"))
}
