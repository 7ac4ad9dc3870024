//go:build gate

package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen/process"
)

// Reports are complete, ratios have bounds, and an interrupted measurement prints what it has. No keys are left.
func TestLoad(t *testing.T) {
	store := process.TestCluster(t, process.TestProgram(t), 1).Members[0].ClientURL
	dir := t.TempDir()
	page, report := filepath.Join(dir, "page.html"), filepath.Join(dir, "report.json")
	short := []string{"--keys", "100", "--slices", "2", "--slice", "50ms", "--warmup", "0s"}
	code, stdout, stderr := call(t, append(short, "--target", store, "--workload", "put,get", "--connections", "1,2", "--rate", "400", "--html", page, "--json", report)...)
	require.Equal(t, program.ExitSuccess, code, stderr)
	assert.Contains(t, stdout, "put, 1 connection: latency in ms\n")
	assert.Contains(t, stdout, "get, 2 connections: ")
	for file, want := range map[string]string{page: "<h2>get, 2 connections</h2>", report: `"interrupted": false`} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		assert.Contains(t, string(text), want)
	}
	twice := append(short, "--target", "a="+store, "--against", "b="+store, "--workload", "get", "--json", "-", "--expect")
	code, stdout, stderr = call(t, append(twice, "0.001")...)
	assert.Equal(t, program.ExitSuccess, code, stderr)
	assert.Contains(t, stdout, `"of": "a"`)
	code, _, stderr = call(t, append(twice, "999")...)
	assert.Equal(t, program.ExitFailed, code)
	assert.Contains(t, stderr, "below the threshold: get, 64 connections: a/b, ops per second: the median ratio ")

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.Equal(t, program.ExitSuccess, run(ctx, []string{"holdfast-bench", "--target", store, "--keys", "10", "--slice", "10m", "--slices", "1000"}, io.Discard, io.Discard))
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	assert.Len(t, names, 2)
	code, _, stderr = call(t, append(short, "--target", "a="+store, "--pid", "a=1073741824")...)
	assert.Equal(t, program.ExitFailed, code)
	assert.Contains(t, stderr, "the processes given with --pid must keep running")
	code, _, stderr = call(t, append(short, "--target", store, "--html", "no/page.html")...)
	assert.Equal(t, program.ExitFailed, code)
	assert.Contains(t, stderr, "no/page.html: no such file or directory; specify a writable file")
}
