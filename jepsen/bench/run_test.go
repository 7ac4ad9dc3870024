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
			LargeKeys: 300, RangeKeys: 600, Lists: 1, Restarts: 1, Settle: 100 * time.Millisecond,
			Keys: []int{100, 300}, Clients: []int{64, 65}, ValueBytes: []int{64 << 10, 128 << 10},
			MemberWatches: []int{1, 70}, ClusterWatches: []int{4, 50}, Watchers: []int{1, 3},
		},
	}
}

// Every kind of benchmark fills its rows and removes its data. Thresholds are not checked, because
// the sizes are tiny and the machine may be busy.
func TestBenchmarks(t *testing.T) {
	holdfast, etcd := holdfast(t), process.TestEtcd(t)
	etcdV3, patient := etcd, holdfast
	etcdV3.V3 = true
	patient.Env = []string{"HOLDFAST_HEARTBEAT_INTERVAL=500", "HOLDFAST_ELECTION_TIMEOUT=5000"}
	for only, c := range map[string]struct {
		program, against process.Program
		secure           bool
		rows             int
	}{
		"load/cas":                {holdfast, etcd, false, 3},
		"load/get":                {holdfast, holdfast, true, 3},
		"load/bare":               {holdfast, etcd, false, 2},
		"recovery/failover":       {holdfast, holdfast, false, 1},
		"recovery/start":          {holdfast, holdfast, false, 1},
		"recovery/rejoin":         {holdfast, holdfast, false, 3},
		"recovery/catch-up":       {holdfast, holdfast, false, 3},
		"cluster/replication-lag": {holdfast, holdfast, false, 3},
		"cluster/idle":            {holdfast, holdfast, false, 2},
		"cluster/stable-leader":   {patient, etcd, false, 2},
		"large-store":             {holdfast, etcdV3, false, 6},
		"v3/update/1-member":      {holdfast, holdfast, true, 3},
		"v3/large-range":          {holdfast, etcdV3, false, 5},
		"scaling/keys":            {holdfast, etcd, false, 16},
		"scaling/clients":         {holdfast, etcd, false, 8},
		"scaling/values":          {holdfast, etcd, false, 8},
		"scaling/idle-watches":    {holdfast, etcd, false, 10},
		"scaling/watchers":        {holdfast, etcd, false, 8},
	} {
		t.Run(only, func(t *testing.T) {
			t.Parallel()
			config := smallConfig(t, c.program, c.against, only)
			config.TLS, config.Auth = c.secure, c.secure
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
func TestDaemonExits(t *testing.T) {
	script := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\necho disk failure >&2\nexit 3\n"), 0o755))
	p, err := process.FromPath(script)
	require.NoError(t, err)
	report, err := Run(t.Context(), smallConfig(t, p, p, "failover|start|load/cas"))
	for _, want := range []string{"recovery/failover: ", "recovery/start: ", "load/cas/1-member/16-clients: ", "disk failure"} {
		assert.ErrorContains(t, err, want)
	}
	assert.ErrorContains(t, report.Err(), "throughput: threshold missed: not measured")
}

// MinRatio replaces every threshold for etcd.
func TestMinRatio(t *testing.T) {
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

func TestValidate(t *testing.T) {
	v3, consul := process.Program{Path: "etcd37", V3: true}, process.Program{Path: "consul", Consul: true}
	only := regexp.MustCompile
	assert.NoError(t, Config{Against: consul, Only: only("load/put")}.Validate())
	assert.NoError(t, Config{Only: only("scaling")}.Validate())
	assert.ErrorContains(t, Config{Against: consul, Only: only("load/put"), TLS: true}.Validate(), "TLS is not supported")
	for _, c := range []Config{{Against: v3, Only: only("rejoin")}, {Against: consul, Only: only("cas")}, {Only: only("put")}, {Against: v3, Only: only("delete")}} {
		assert.ErrorContains(t, c.Validate(), "no benchmark matches")
	}
}
