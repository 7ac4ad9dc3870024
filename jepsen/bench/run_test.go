//go:build gate

package bench

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

func smallConfig(t *testing.T, program, against process.Program, only string) Config {
	return Config{
		Program: program, Against: against, Dir: t.TempDir(), Only: regexp.MustCompile(only),
		Slices: 1, Slice: 100 * time.Millisecond, Progress: t.Output(),
		Sizes: Sizes{
			Rounds: 1, Rejoins: 1, MissedKeys: 300,
			LatencySlices: 1, LatencySlice: 10 * time.Millisecond,
			RangeKeys: 600, Lists: 1, Settle: 100 * time.Millisecond, CommandKeys: 50, Permissions: 20,
			Objects: 100, LargeObjects: 100, DeletedObjects: 10, PrefixWatches: 20, LargePuts: 2, Leases: 20, Repeats: 1,
		},
	}
}

func TestEveryBenchmarkReportsResultsAndCleansUp(t *testing.T) {
	holdfast := holdfast(t)
	patient := holdfast
	patient.Env = []string{"HOLDFAST_HEARTBEAT_INTERVAL=500", "HOLDFAST_ELECTION_TIMEOUT=5000"}
	for only, c := range map[string]struct {
		program, against process.Program
		rows             int
	}{
		"load/get":              {program: holdfast, against: holdfast, rows: 3},
		"latency/slow-follower": {program: patient, rows: len(latencyCases)},
		"recovery/failover":     {program: holdfast, against: holdfast, rows: 1},
		"recovery/start":        {program: holdfast, against: holdfast, rows: 1},
		"recovery/catch-up":     {program: holdfast, against: holdfast, rows: 1},
		"cluster/idle":          {program: holdfast, against: holdfast, rows: 1},
		"large/kubernetes":      {program: patient, rows: 7},
		"large/old-revision":    {program: holdfast, against: holdfast, rows: 3},
		"large/prefix-watches":  {program: holdfast, rows: 1},
		"large/deletion":        {program: holdfast, rows: 1},
		"large/values":          {program: patient, rows: 1},
		"large/leases":          {program: patient, rows: 1},
		"large/backup":          {program: holdfast, rows: 3},
		"large/cluster":         {program: patient, rows: 15},
		"v3/update":             {program: holdfast, against: holdfast, rows: 3},
		"v3/large-range":        {program: holdfast, against: holdfast, rows: 5},
		"v3/many-permissions":   {program: holdfast, against: holdfast, rows: 1},
		"command/lists":         {program: holdfast, against: holdfast, rows: 8},
	} {
		t.Run(only, func(t *testing.T) {
			t.Parallel()
			checkRun(t, smallConfig(t, c.program, c.against, only), c.rows)
		})
	}
}

// checkRun checks that a benchmark fills its rows and removes its data. Thresholds are not checked, because
// the sizes are tiny and the machine may be busy.
func checkRun(t *testing.T, config Config, rows int) {
	report, err := Run(t.Context(), config)
	require.NoError(t, err)
	require.NoError(t, report.WriteText(t.Output()))
	assert.Len(t, report.Rows, rows)
	for _, row := range report.Rows {
		assert.NotEmpty(t, row.Samples[ours], row.Name)
		assert.Equal(t, row.Against != "", len(row.Samples[theirs]) > 0, row.Name)
		if err := row.Err(); err != nil {
			assert.NotContains(t, err.Error(), "not measured")
		}
	}
	data, err := filepath.Glob(filepath.Join(config.Dir, "*", "*.data"))
	require.NoError(t, err)
	assert.Empty(t, data)
}

// A daemon that exits fails its benchmark and the thresholds, and the other benchmarks still run.
func TestDaemonExitFailsOnlyItsBenchmark(t *testing.T) {
	script := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\necho disk failure >&2\nexit 3\n"), 0o755))
	p, err := process.FromPath(script)
	require.NoError(t, err)
	report, err := Run(t.Context(), smallConfig(t, p, p, "failover|start|load/get"))
	for _, want := range []string{
		"recovery/failover: ", "recovery/start: ", "load/get/1-member/64-clients: ", "disk failure",
	} {
		assert.ErrorContains(t, err, want)
	}
	assert.ErrorContains(t, report.Err(), "throughput: threshold missed: not measured")
}

func TestMissingStraceSuggestsFix(t *testing.T) {
	config := smallConfig(t, holdfast(t), process.Program{}, "latency/slow-disks")
	t.Setenv("PATH", "")
	_, err := Run(t.Context(), config)
	assert.ErrorContains(t, err, "apt-get install strace")
}

// MinRatio replaces every threshold for etcd.
func TestMinRatioFlagOverridesDefaultThresholds(t *testing.T) {
	missing := process.Holdfast("no/such/file")
	config := smallConfig(t, missing, missing, "^load/.*member")
	config.MinRatio = 0.97
	report, err := Run(t.Context(), config)
	require.Error(t, err)
	require.NotEmpty(t, report.Rows)
	for _, row := range report.Rows {
		assert.Zero(t, row.MaxRatio)
		if row.Name == "efficiency" || row.MinRatio != 0 {
			assert.Equal(t, 0.97, row.MinRatio, row.Benchmark)
		}
	}
}

func TestValidateRejectsUnsupportedBenchmarks(t *testing.T) {
	v3 := process.Program{Path: "etcd37", V3: true}
	only := regexp.MustCompile
	assert.NoError(t, Config{Only: only("large/")}.Validate())
	for _, c := range []Config{
		{Against: v3, Only: only("catch-up")},
		{Only: only("put")},
		{Against: v3, Only: only("delete")},
	} {
		assert.ErrorContains(t, c.Validate(), "no benchmark matches")
	}
}
