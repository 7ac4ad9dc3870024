//go:build gate && !race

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
		Slices: 1, Slice: 100 * time.Millisecond, Helper: []string{os.Args[0], "helper"}, Progress: t.Output(),
		Sizes: Sizes{
			Rounds: 1, Rejoins: 1, Downtimes: []time.Duration{time.Millisecond}, MissedKeys: 300, SingleWrites: 3,
			RangeKeys: 600, Lists: 1, Settle: 100 * time.Millisecond,
			Objects: 100, LargeObjects: 100, DeletedObjects: 10, PrefixWatches: 20, LargePuts: 2, Leases: 20, Repeats: 1,
			Keys: []int{100, 300}, Clients: []int{64, 65}, ValueBytes: []int{64 << 10, 128 << 10},
			MemberWatches: []int{1, 70}, ClusterWatches: []int{4, 50}, Watchers: []int{1, 3},
		},
	}
}

// Every kind of benchmark fills its rows and removes its data. Thresholds are not checked, because
// the sizes are tiny and the machine may be busy.
func TestEveryBenchmarkReportsResultsAndCleansUp(t *testing.T) {
	holdfast := holdfast(t)
	etcd := process.TestEtcd(t)
	etcdV3, patient := etcd, holdfast
	etcdV3.V3 = true
	patient.Env = []string{"HOLDFAST_HEARTBEAT_INTERVAL=500", "HOLDFAST_ELECTION_TIMEOUT=5000"}
	for only, c := range map[string]struct {
		program, against process.Program
		secure           bool
		rows             int
	}{
		"load/cas":                {program: holdfast, against: etcd, rows: 3},
		"load/get":                {program: holdfast, against: holdfast, secure: true, rows: 3},
		"load/bare":               {program: holdfast, against: etcd, rows: 2},
		"recovery/failover":       {program: holdfast, against: holdfast, rows: 1},
		"recovery/start":          {program: holdfast, against: holdfast, rows: 1},
		"recovery/rejoin":         {program: holdfast, against: holdfast, rows: 3},
		"recovery/catch-up":       {program: holdfast, against: holdfast, rows: 3},
		"cluster/replication-lag": {program: holdfast, against: holdfast, rows: 3},
		"cluster/idle":            {program: holdfast, against: holdfast, rows: 2},
		"cluster/stable-leader":   {program: patient, against: etcd, rows: 2},
		"large/kubernetes":        {program: patient, rows: 6},
		"large/old-revision":      {program: holdfast, against: etcdV3, rows: 3},
		"large/prefix-watches":    {program: holdfast, rows: 1},
		"large/deletion":          {program: holdfast, rows: 1},
		"large/values":            {program: patient, rows: 1},
		"large/leases":            {program: patient, rows: 1},
		"capacity":                {program: holdfast, rows: 9},
		"v3/update/1-member":      {program: holdfast, against: holdfast, secure: true, rows: 3},
		"v3/large-range":          {program: holdfast, against: etcdV3, rows: 5},
		"scaling/keys":            {program: holdfast, against: etcd, rows: 16},
		"scaling/clients":         {program: holdfast, against: etcd, rows: 8},
		"scaling/values":          {program: holdfast, against: etcd, rows: 8},
		"scaling/idle-watches":    {program: holdfast, against: etcd, rows: 10},
		"scaling/watchers":        {program: holdfast, against: etcd, rows: 8},
	} {
		t.Run(only, func(t *testing.T) {
			t.Parallel()
			config := smallConfig(t, c.program, c.against, only)
			config.TLS = c.secure
			config.Auth = c.secure
			report, err := Run(t.Context(), config)
			require.NoError(t, err)
			require.NoError(t, report.WriteText(t.Output()))
			assert.Len(t, report.Rows, c.rows)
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
		})
	}
}

// A daemon that exits fails its benchmark and the thresholds, and the other benchmarks still run.
func TestDaemonExitFailsOnlyItsBenchmark(t *testing.T) {
	script := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\necho disk failure >&2\nexit 3\n"), 0o755))
	p, err := process.FromPath(script)
	require.NoError(t, err)
	report, err := Run(t.Context(), smallConfig(t, p, p, "failover|start|load/cas"))
	for _, want := range []string{
		"recovery/failover: ", "recovery/start: ", "load/cas/1-member/16-clients: ", "disk failure",
	} {
		assert.ErrorContains(t, err, want)
	}
	assert.ErrorContains(t, report.Err(), "throughput: threshold missed: not measured")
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
	consul := process.Program{Path: "consul", Consul: true}
	only := regexp.MustCompile
	assert.NoError(t, Config{Against: consul, Only: only("load/put")}.Validate())
	assert.NoError(t, Config{Only: only("scaling")}.Validate())
	assert.ErrorContains(t, Config{Against: consul, Only: only("load/put"), TLS: true}.Validate(), "TLS is not supported")
	for _, c := range []Config{
		{Against: v3, Only: only("rejoin")},
		{Against: consul, Only: only("cas")},
		{Only: only("put")},
		{Against: v3, Only: only("delete")},
	} {
		assert.ErrorContains(t, c.Validate(), "no benchmark matches")
	}
}
