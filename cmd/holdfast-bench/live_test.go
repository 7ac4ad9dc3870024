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

func TestLoadCommandMeasuresLiveStore(t *testing.T) {
	store := process.TestCluster(t, process.TestProgram(t), 1).Members[0].ClientURL
	report := filepath.Join(t.TempDir(), "report.json")
	short := []string{
		"--keys", "100", "--slices", "2", "--slice", "50ms", "--warmup", "0s", "--timeout", "1m", "--target", "a=" + store,
	}
	code, stdout, stderr := call(t,
		append(short, "--workload", "put,get", "--connections", "1,2", "--rate", "400", "--json", report)...)
	require.Equal(t, program.ExitSuccess, code, stderr)
	assert.Contains(t, stdout, "put/1-client/400-per-second")
	text, err := os.ReadFile(report)
	require.NoError(t, err)
	assert.Contains(t, string(text), `"benchmark": "get/2-clients/400-per-second"`)

	twice := append(short, "--against", "b="+store, "--workload", "get", "--json", "-", "--min-ratio")
	code, stdout, stderr = call(t, append(twice, "0.000001")...)
	assert.Equal(t, program.ExitSuccess, code, stderr)
	assert.Contains(t, stdout, `"against": "b"`)
	code, _, stderr = call(t, append(twice, "999")...)
	assert.Equal(t, program.ExitFailed, code)
	assert.Contains(t, stderr, "get/64-clients: throughput: threshold missed")

	code, _, stderr = call(t, append(short, "--pid", "a=1073741824")...)
	assert.Equal(t, program.ExitFailed, code)
	assert.Contains(t, stderr, "usage of process 1073741824")
	code, _, stderr = call(t, append(short, "--json", "no/report.json")...)
	assert.Equal(t, program.ExitFailed, code)
	assert.Contains(t, stderr, "no/report.json: no such file or directory; specify a writable file")
}
