package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/plan"
	"holdfast/sim/sweep"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// TestMain makes the test binary act as a worker when a command re-executes it.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "worker" {
		os.Exit(run(context.Background(), os.Args, os.Stdout, os.Stderr))
	}
	goleak.VerifyTestMain(m)
}

func call(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = run(t.Context(), append([]string{"holdfast-sim"}, args...), &out, &errs)
	return code, out.String(), errs.String()
}

// noGuest writes an empty WebAssembly module, whose processes exit immediately.
func noGuest(t *testing.T) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "empty.wasm")
	require.NoError(t, os.WriteFile(name, []byte("\x00asm\x01\x00\x00\x00"), 0o600))
	return name
}

// A usage error exits with status 2 and suggests a fix.
func TestUsageErrorsSuggestFix(t *testing.T) {
	dir := t.TempDir()
	wasm := noGuest(t)
	text := filepath.Join(dir, "text.wasm")
	require.NoError(t, os.WriteFile(text, []byte("not a module"), 0o600))
	for want, args := range map[string][]string{
		"no command specified":               {},
		`unknown command "play"`:             {"play"},
		"no-such-flag":                       {"run", "--no-such-flag"},
		`seed: "0xyz" is not`:                {"run", "--seed", "0xyz", "--module", wasm},
		"module: open":                       {"run", "--module", filepath.Join(dir, "missing.wasm")},
		"not a WebAssembly module":           {"smoke", "--module", text},
		"nodes: invalid value 9":             {"run", "--nodes", "9", "--module", wasm},
		"nodes: invalid value 8":             {"sweep", "--nodes", "8", "--module", wasm},
		"duration: invalid value 1s":         {"run", "--duration", "1s", "--module", wasm},
		"ops: invalid value -1":              {"run", "--ops=-1", "--module", wasm},
		"pace: invalid value 2h0m0s":         {"run", "--pace", "2h", "--module", wasm},
		"wall: invalid value 0s":             {"run", "--wall", "0s", "--module", wasm},
		`workload: unknown value "knitting"`: {"run", "--workload", "register,knitting", "--module", wasm},
		`faults: unknown value "earthquake"`: {"run", "--faults", "kill", "--faults", "earthquake", "--module", wasm},
		`schedule: unknown value "fifo"`:     {"run", "--schedule", "fifo", "--module", wasm},
		`faults: unknown value "none"`:       {"run", "--faults", "none,kill", "--module", wasm},
		`unexpected argument "more"`:         {"run", "--module", wasm, "more"},
		`unexpected argument "some"`:         {"sweep", "--module", wasm, "some"},
		`unexpected argument "guest"`:        {"guest", "guest"},
		"stops at step 5": {
			"run", "--module", wasm, "--until-step", "5", "--log", filepath.Join(dir, "run.log"),
		},
		"output file": {
			"run", "--module", wasm, "--hash-log", filepath.Join(dir, "no", "where"),
		},
		`from: "two"`:                  {"demo", "--from", "two"},
		`from: "one"`:                  {"sweep", "--from", "one", "--module", wasm},
		`preset: unknown value "slow"`: {"sweep", "--preset", "slow", "--module", wasm},
		"bin/guest-before.wasm":        {"sweep", "--preset", "mixed", "--module", wasm},
		"seeds: invalid value 0":       {"sweep", "--seeds", "0", "--module", wasm},
		"overflow 64 bits": {
			"sweep", "--from", "0xffffffffffffffff", "--seeds", "2", "--module", wasm,
		},
		"jobs: invalid value 0":                   {"determinism", "--jobs", "0", "--module", wasm},
		"time: invalid value -1s":                 {"sweep", "--time=-1s", "--module", wasm},
		"missing.wasm: no such":                   {"determinism", "--module", filepath.Join(dir, "missing.wasm")},
		"budget: invalid value 0s":                {"mutants", "--budget", "0s", "--module", wasm},
		`patch: main.go: no changes found`:        {"mutants", "--patch", "main.go"},
		`only: unknown mutant "M00"`:              {"mutants", "--only", "M01,M00", "--module", wasm},
		`from: "-1"`:                              {"mutants", "--from=-1", "--module", wasm},
		"jobs: invalid value 300":                 {"mutants", "--jobs", "300", "--module", wasm},
		"log: missing argument":                   {"replay", "--module", wasm},
		`unexpected argument "b"`:                 {"replay", "--module", wasm, "a", "b"},
		"log: open":                               {"replay", "--module", wasm, filepath.Join(dir, "missing.log")},
		"invalid decision log: the file is empty": {"replay", "--module", wasm, os.DevNull},
		"invalid decision log: line 1":            {"replay", "--module", wasm, text},
	} {
		code, _, stderr := call(t, args...)
		assert.Equal(t, program.ExitUsage, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, want)
	}
}

// A module that is not a guest exits immediately, which is reported as a crash.
func TestRunningInvalidWasmModuleReportsCrash(t *testing.T) {
	report := filepath.Join(t.TempDir(), "report.json")
	code, stdout, _ := call(t, "run", "--module", noGuest(t), "--cache", t.TempDir(), "--report", report,
		"--keep", t.TempDir(), "--verbose")
	assert.Equal(t, 12, code)
	assert.Contains(t, stdout, "verdict=crash\n")
	assert.Contains(t, stdout, " commit=")
	assert.Contains(t, stdout, "faults injected=")
	text, err := os.ReadFile(report)
	require.NoError(t, err)
	assert.Contains(t, string(text), `"verdict":"crash"`)
}

func TestFailedRunSavesLogAndPrintsNextSteps(t *testing.T) {
	module := noGuest(t)
	keep := t.TempDir()
	code, stdout, _ := call(t, "run", "--module", module, "--cache", t.TempDir(), "--keep", keep)
	assert.Equal(t, sim.VerdictCrash.ExitCode(), code)
	assert.NotContains(t, stdout, "faults injected=")
	assert.Contains(t, stdout, "holdfast-sim run --seed 0x1 ")
	log := filepath.Join(keep, "0x1.log")
	assert.Contains(t, stdout, "holdfast-sim shrink --module "+module+" "+log+"\n")
	assert.Contains(t, stdout, "holdfast-sim report --module "+module+" "+log+"\n")
	_, err := sweep.ReadLog(log)
	assert.NoError(t, err)
}

// The help lists all values of the flags.
func TestHelpListsFlagValues(t *testing.T) {
	_, stdout, _ := call(t, "run", "--help")
	for _, name := range []string{"register", "power-cut", "clock-step", sweep.None} {
		assert.Contains(t, stdout, name)
	}
}

// otherGuest writes a module that differs from noGuest's.
func otherGuest(t *testing.T) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "other.wasm")
	require.NoError(t, os.WriteFile(name, []byte("\x00asm\x01\x00\x00\x00\x00\x03\x01x\x00"), 0o600))
	return name
}

// writeRun writes the decision log of a failed run with a seed's faults, and returns the file name and the log.
func writeRun(t *testing.T, module string) (string, *sim.Decisions) {
	t.Helper()
	bytesOf, err := os.ReadFile(module)
	require.NoError(t, err)
	o := sim.Options{Options: plan.Options{Seed: 9, Nodes: 5, Duration: 20 * time.Second}}
	d := &sim.Decisions{Seed: o.Seed, Module: engine.ModuleHash(bytesOf), Plan: plan.Draw(o.Options), Verdict: sim.VerdictSafety}
	d.Faults = plan.Schedule(o.Options, &d.Plan)
	var b bytes.Buffer
	require.NoError(t, d.Write(&b))
	name := filepath.Join(t.TempDir(), "M00.log")
	require.NoError(t, os.WriteFile(name, b.Bytes(), 0o600))
	return name, d
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}
