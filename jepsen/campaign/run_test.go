//go:build linux && gate

package campaign

import (
	"context"
	"fmt"
	"io"
	"slices"
	"syscall"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
	"holdfast/jepsen/suite"
	"holdfast/wal/faults"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests show that the runner detects failures. .ci/run uses it on a correct cluster with all nemeses.
func TestCampaignDetectsFailures(t *testing.T) {
	program := process.TestProgram(t, "faults")
	config := func(t *testing.T, preset string) Config {
		cfg := Presets()[preset]
		cfg.Program = program
		cfg.FaultsPath = program.Path
		cfg.Dir = t.TempDir()
		cfg.Progress = t.Output()
		cfg.Loopback = true
		cfg.Time = 2 * time.Second
		return cfg
	}
	for name, test := range map[string]func(*testing.T, func(*testing.T, string) Config){
		"tampered history": testTamperedHistory,
		"skipped syncs":    testSkippedSyncs,
		"failed start":     testFailedStart,
		"broken cluster":   testBrokenCluster,
		"no upgrade":       testUpgradeToSameBuild,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, config)
		})
	}
}

func testTamperedHistory(t *testing.T, config func(*testing.T, string) Config) {
	cfg := config(t, "stops")
	cfg.Nemeses = []string{"partition", "stop"}
	result, err := Run(t.Context(), cfg)
	require.NoError(t, err)
	require.Nil(t, result.Failed())
	assert.Equal(t, []string{"partition: network namespaces are disabled"}, result.Omitted)

	// Each case changes an operation of the final check of n1, which every run has.
	for _, c := range []struct {
		checker string
		op      jepsen.Kind
		tamper  func(*jepsen.Operation)
	}{
		{"order", jepsen.Write, func(o *jepsen.Operation) { o.Arg = "lost" }},
		{"unanswered", jepsen.Write, func(o *jepsen.Operation) {
			o.Outcome = jepsen.Unknown
			o.ModifiedIndex = 0
		}},
		{"order", jepsen.Write, func(o *jepsen.Operation) {
			o.Outcome = jepsen.Fail
			o.ModifiedIndex = 0
		}},
		{"linearizable", jepsen.Read, func(o *jepsen.Operation) { o.Missing = true }},
		{"watch", jepsen.Watch, func(o *jepsen.Operation) { o.WaitIndex = 1 }},
	} {
		run := result.Run
		run.History = slices.Clone(run.History)
		for i := range run.History {
			if o := &run.History[i]; o.Key == "/probe/n1" && o.Op == c.op && o.Outcome == jepsen.OK {
				c.tamper(o)
			}
		}
		assert.True(t, slices.ContainsFunc(suite.CheckExternal(&run, nil, searchLimits), func(r jepsen.Result) bool {
			return r.Checker == c.checker && r.Verdict == jepsen.Illegal
		}), c.checker)
	}

	result.Checks = nil
	_, err = checkProgress(result)
	assert.ErrorContains(t, err, "no operation was checked")
	_, err = checkProgress(&Result{})
	assert.ErrorContains(t, err, "no write")
}

func testUpgradeToSameBuild(t *testing.T, config func(*testing.T, string) Config) {
	cfg := config(t, "upgrade")
	_, err := Run(t.Context(), cfg)
	assert.ErrorContains(t, err, "requires an earlier build")
	cfg.PreviousPath = cfg.Program.Path
	_, err = Run(t.Context(), cfg)
	assert.ErrorContains(t, err, "is identical to")
}

func testSkippedSyncs(t *testing.T, config func(*testing.T, string) Config) {
	for name, rule := range map[string]faults.Rule{
		"log":           {Op: "sync", Path: "member/log/0*", Do: faults.Omit},
		"log directory": {Op: "syncdir", Path: "member/log", Do: faults.Omit},
		"term and vote": {Op: "sync", Path: "member/stable/*", Do: faults.Omit},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(30) { // unsynced data may survive a power cut
				cfg := config(t, "powercut")
				cfg.Seed = seed
				cfg.skippedSyncs = []faults.Rule{rule}
				result, err := Run(t.Context(), cfg)
				require.NoError(t, err)
				// Without the sync of the log, writes must be lost. It is not enough that the member fails to start.
				if failed := result.Failed(); failed != nil && failed.Checker != "progress" &&
					(name != "log" || failed.Checker != "nemesis") {
					t.Logf("%s: %.300s", failed.Checker, failed.Findings[0].Detail)
					return
				}
			}
			t.Error("the missing sync was not detected")
		})
	}
}

func testFailedStart(t *testing.T, config func(*testing.T, string) Config) {
	cfg := config(t, "stops")
	cfg.Flags = []string{"--no-such-flag"}
	_, err := Run(t.Context(), cfg)
	assert.ErrorContains(t, err, "no-such-flag")
}

// testBrokenCluster applies the checks of running processes to two separate clusters of one member.
func testBrokenCluster(t *testing.T, config func(*testing.T, string) Config) {
	start := func() *runner {
		cfg := config(t, "stops")
		cfg.Nodes = 1
		r := &runner{cluster: cluster{cfg: &cfg}, began: time.Now(), recorder: jepsen.NewRecorder(io.Discard)}
		t.Cleanup(func() { assert.NoError(t, r.close()) })
		require.NoError(t, r.form(t.Context()))
		return r
	}
	r := start()
	other := start()
	n := r.nodes[0]

	// Leak connections until the samples show it.
	var goroutines, descriptors []point
	for i := range 3 * minSamples {
		for range 10 {
			conn, err := r.dial(t.Context(), process.Addr(n.ClientURL))
			require.NoError(t, err)
			defer conn.Close()
			fmt.Fprint(conn, "GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
			_, err = conn.Read(make([]byte, 1))
			require.NoError(t, err)
		}
		var values []float64
		require.NoError(t, retry(t.Context(), func(ctx context.Context) (err error) {
			values, err = r.sample(ctx, n)
			return err
		}))
		goroutines = append(goroutines, point{at: time.Duration(i), value: values[0]})
		descriptors = append(descriptors, point{at: time.Duration(i), value: values[1]})
	}
	for i, series := range [][]point{goroutines, descriptors} {
		_, err := resources[i].evaluate(series)
		assert.ErrorIs(t, err, errGrowing, resources[i].name)
	}

	// Write until both logs have the same length.
	pair := &runner{cluster: cluster{cfg: &Config{Nodes: 2}, nodes: []*node{n, other.nodes[0]}}}
	require.NoError(t, retry(t.Context(), func(ctx context.Context) error {
		a := r.do(ctx, n, r.write("/a"))
		b := other.do(ctx, other.nodes[0], other.write("/b"))
		if a.RaftIndex > b.RaftIndex {
			other.do(ctx, other.nodes[0], other.write("/b"))
		} else if a.RaftIndex < b.RaftIndex {
			r.do(ctx, n, r.write("/a"))
		}
		if a.RaftIndex != b.RaftIndex || a.RaftIndex == 0 {
			return fmt.Errorf("log indexes %d and %d", a.RaftIndex, b.RaftIndex)
		}
		return nil
	}))
	assert.ErrorContains(t, pair.compareHashes(t.Context()), "differ")

	require.NoError(t, r.unexpectedExits())
	require.NoError(t, syscall.Kill(n.PID(), syscall.SIGKILL))
	n.awaitExit(t.Context(), recoveryTimeout)
	assert.ErrorContains(t, r.unexpectedExits(), "n1 exited unexpectedly")
}

func TestPartialRestoreIsDetected(t *testing.T) {
	var list jepsen.Operation
	for i := range datasetKeys {
		key := fmt.Sprint("/data0/", i)
		list.Nodes = append(list.Nodes, jepsen.ListedNode{Key: key, Value: "1" + key})
	}
	version, err := versionOf(&list)
	require.NoError(t, err)
	assert.Equal(t, 1, version)
	_, err = versionOf(&jepsen.Operation{Contents: jepsen.Contents{Nodes: list.Nodes[1:]}})
	assert.Error(t, err)
	list.Nodes[0].Value = "0/data0/0"
	_, err = versionOf(&list)
	assert.Error(t, err)
}
