package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cmd/internal/program"
	"holdfast/sim"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
