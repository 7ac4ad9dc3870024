//go:build gate

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen/process"
)

func TestRunCommandComparesTwoBuilds(t *testing.T) {
	daemon := process.TestProgram(t).Path
	report := filepath.Join(t.TempDir(), "report.json")
	short := []string{
		"run", "--bin", daemon, "--against", daemon, "--only", "load/get", "--slices", "1", "--slice", "100ms",
	}
	code, stdout, stderr := call(t, append(short, "--dir", t.TempDir(), "--json", report)...)
	require.Equal(t, program.ExitSuccess, code, stderr)
	assert.Contains(t, stdout, "load/get/1-member/64-clients")
	text, err := os.ReadFile(report)
	require.NoError(t, err)
	assert.Contains(t, string(text), `"benchmark": "load/get/1-member/64-clients"`)

	code, stdout, stderr = call(t, append(short, "--dir", t.TempDir(), "--json", "-", "--min-ratio", "999")...)
	assert.Equal(t, program.ExitFailed, code)
	assert.Contains(t, stdout, `"min_ratio": 999`)
	assert.Contains(t, stderr, "threshold missed")
}
