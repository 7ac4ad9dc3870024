//go:build gate

package floors

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/figures"
	"holdfast/jepsen/process"
)

// A row passes if every ratio with a floor was measured and is not below it.
func TestErr(t *testing.T) {
	at := func(x float64) *figures.Spread { return &figures.Spread{Min: x / 2, Median: x, Max: x * 2} }
	both := Row{Name: "PUT", Members: 1, Connections: 64, PerSecond: 2, PerCPU: 3}
	for _, c := range []struct {
		name string
		r    Result
		want string // empty: it holds
	}{
		{"both reached", Result{Row: both, Throughput: at(2), CPU: at(3.1)}, ""},
		{"throughput below", Result{Row: both, Throughput: at(1.99), CPU: at(3)}, "PUT, 1 members, 64 connections: throughput: below the threshold: ×1.99, at least ×2.00"},
		{"CPU below", Result{Row: both, Throughput: at(2), CPU: at(2.5)}, "per CPU second: below the threshold: ×2.50, at least ×3.00"},
		{"CPU not measured", Result{Row: both, Throughput: at(2)}, "per CPU second: below the threshold: not measured"},
		{"nothing measured", Result{Row: both, Throughput: at(2), CPU: at(3), Missing: errors.New("it ended")}, "not measured: it ended"},
		{"slower than allowed", Result{Row: Row{Name: "PUT", P99: 0.5}, Latency: at(0.6)}, "p99: below the threshold: ×0.60 (0.30 to 1.20), at most ×0.50"},
		{"latency not measured", Result{Row: Row{Name: "PUT", P99: 0.5}}, "p99: below the threshold: not measured"},
		{"no floor", Result{Row: Row{Name: "PUT"}}, ""},
	} {
		err := c.r.Err()
		var out bytes.Buffer
		require.NoError(t, Report{c.r}.Write(&out))
		if c.want == "" {
			assert.NoError(t, err, c.name)
			assert.Contains(t, out.String(), " ok\n", c.name)
			continue
		}
		require.ErrorIs(t, err, ErrBelow, c.name)
		assert.ErrorContains(t, err, c.want, c.name)
		assert.ErrorIs(t, Report{c.r}.Err(), ErrBelow)
		assert.Contains(t, out.String(), "BELOW", c.name)
	}
}

func TestCheck(t *testing.T) {
	good := Config{Slices: 5, Slice: time.Second}
	require.NoError(t, good.Check())
	for _, r := range (&Config{Least: 0.97}).rows() {
		require.Equal(t, 0.97, max(r.PerSecond, r.PerCPU, r.P99), "every row has the same floor beside an earlier build")
		require.False(t, r.Bare)
	}
	for _, bad := range []Config{{Slices: 5, Slice: time.Second, Least: -1}, {Theirs: process.Program{Consul: true}, TLS: true}, {Slices: 5, Slice: time.Second, Only: "DELETE"}} {
		require.Error(t, bad.Check())
	}
}

// A change of the reported terms is a change of leader.
func TestSteadyErr(t *testing.T) {
	require.NoError(t, (&Steady{Terms: []string{"2"}, Looks: 3}).Err())
	require.ErrorIs(t, (&Steady{Terms: []string{"2", "3"}, Looks: 9}).Err(), ErrBelow)
	require.ErrorIs(t, (&Steady{}).Err(), ErrBelow, "nobody was asked")
}

// A comparison with etcd, one with the bare server, and a short time of writing, with real
// processes.
func TestRows(t *testing.T) {
	ours, err := process.BuildHoldfast(t.TempDir())
	require.NoError(t, err)
	etcd := process.TestEtcd(t)
	for only, other := range map[string]bool{"CAS": true, "GET, 1 members": false} {
		cfg := Config{Bare: []string{os.Args[0], asBare}, Ours: ours, Theirs: etcd, Dir: t.TempDir(), Only: only, Slices: 1, Slice: 2 * time.Second, Progress: t.Output()}
		report, err := Run(t.Context(), cfg)
		require.NoError(t, err)
		for _, r := range report {
			require.NoError(t, r.Missing)
			require.NotNil(t, r.Throughput)
			assert.Positive(t, r.Throughput.Median)
			assert.Positive(t, r.Ours)
			assert.Positive(t, r.Theirs)
			if !other {
				require.NotNil(t, r.CPU)
			}
		}
	}
	s, err := KeepWriting(t.Context(), Config{Bare: []string{os.Args[0], asBare}, Ours: ours, Dir: t.TempDir(), Progress: t.Output()}, time.Second)
	require.NoError(t, err)
	assert.Positive(t, s.Looks) // whether the leader stays depends on the machine
	assert.NotEmpty(t, s.Terms)
	assert.Positive(t, s.Load.Targets[0].Operations)
}
