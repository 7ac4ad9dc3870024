package sweep

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// One worker runs several scenarios, each with its own report and CPU time, until a different module is requested.
func TestWorkerIsReused(t *testing.T) {
	ws := &workerPool{}
	s := Scenario{
		Options:  plan.Options{Seed: 1, Nodes: 3, Duration: 8 * time.Second},
		Module:   noGuest(t),
		CacheDir: t.TempDir(),
		Timeout:  time.Minute,
	}
	var pid int
	for seed := range uint64(3) {
		o := ws.run(t.Context(), s.with(seed))
		require.NoError(t, o.err)
		assert.Equal(t, sim.VerdictCrash, o.verdict(), "members that exit immediately count as crashed: %s", o.output)
		assert.EqualValues(t, seed, o.report.Seed)
		assert.Positive(t, o.cpu)
		assert.Contains(t, string(o.output), "verdict=crash")
		assert.NotEmpty(t, o.log)
		require.Len(t, ws.idle, 1)
		if pid != 0 {
			assert.Equal(t, pid, ws.idle[0].cmd.Process.Pid)
		}
		pid = ws.idle[0].cmd.Process.Pid
	}

	s.Module = noGuest(t)
	require.NoError(t, ws.run(t.Context(), s).err)
	require.Len(t, ws.idle, 1)
	assert.NotEqual(t, pid, ws.idle[0].cmd.Process.Pid)
	ws.idle[0].tasks = workerTasks - 1
	require.NoError(t, ws.run(t.Context(), s).err)
	assert.Empty(t, ws.idle, "it has made enough of them")
	ws.close()
}

// If a worker dies only its current run is lost. The next run gets another worker.
func TestWorkerCrashLosesOnlyCurrentRun(t *testing.T) {
	ws := &workerPool{}
	defer ws.close()
	s := Scenario{
		Options:  plan.Options{Seed: 1, Nodes: 3, Duration: 8 * time.Second},
		Module:   noGuest(t),
		CacheDir: t.TempDir(),
		Timeout:  time.Minute,
	}
	die := func() {
		require.Len(t, ws.idle, 1)
		require.NoError(t, ws.idle[0].cmd.Process.Kill())
		_, err := ws.idle[0].cmd.Process.Wait()
		require.NoError(t, err)
	}
	require.NoError(t, ws.run(t.Context(), s).err)
	die()
	o := ws.run(t.Context(), s)
	require.NoError(t, o.err, "it was idle")
	assert.Equal(t, sim.VerdictCrash, o.verdict())
	die()
	s.Module = noGuest(t)
	require.NoError(t, ws.run(t.Context(), s).err, "it had another module")
	require.Len(t, ws.idle, 1)

	ws.idle[0].stdin.Close() // the worker exits at EOF, before the task arrives
	ws.idle[0].tasks = 0
	o = ws.run(t.Context(), s)
	require.ErrorContains(t, o.err, "the run did not write a report")
	assert.Nil(t, o.report)
	assert.Empty(t, ws.idle)
}

// endlessGuest writes a WebAssembly module that loops forever without a host call.
func endlessGuest(t *testing.T) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "endless.wasm")
	require.NoError(t, os.WriteFile(name, []byte("\x00asm\x01\x00\x00\x00"+
		"\x01\x04\x01\x60\x00\x00"+ // one type: no parameters, no results
		"\x03\x02\x01\x00"+ // one function of that type
		"\x07\x0a\x01\x06_start\x00\x00"+ // exported as _start
		"\x0a\x09\x01\x07\x00\x03\x40\x0c\x00\x0b\x0b"), 0o600)) // loop br 0 end
	return name
}

// A run whose guest never yields stops at its timeout with a verdict.
func TestHungGuestTimesOut(t *testing.T) {
	defer func(was time.Duration) { responseGrace = was }(responseGrace)
	responseGrace = time.Second
	ws := &workerPool{}
	defer ws.close()
	s := Scenario{
		Options:  plan.Options{Seed: 1, Nodes: 3, Duration: 8 * time.Second},
		Module:   endlessGuest(t),
		CacheDir: t.TempDir(),
		Timeout:  time.Second,
	}
	o := ws.run(t.Context(), s)
	require.NoError(t, o.err)
	assert.Equal(t, sim.VerdictTimeout, o.verdict())
	assert.Contains(t, o.detail(), "in an infinite loop")
	assert.Empty(t, ws.idle)
}

func TestSpinningGuestIsKilledAtCPULimit(t *testing.T) {
	ws := &workerPool{}
	defer ws.close()
	s := Scenario{
		Options:  plan.Options{Nodes: 3, Duration: 8 * time.Second},
		Module:   endlessGuest(t),
		CacheDir: t.TempDir(),
		Timeout:  time.Hour,
		cpuLimit: 200 * time.Millisecond,
	}
	o := ws.run(t.Context(), s)
	require.NoError(t, o.err)
	assert.Equal(t, sim.VerdictLiveness, o.verdict())
	assert.Greater(t, o.cpu, s.cpuLimit)
	assert.Empty(t, ws.idle)
}

// A worker keeps both of its modules. Another earlier version needs another worker.
func TestWorkerIsReusedOnlyForSameVersions(t *testing.T) {
	ws := &workerPool{}
	defer ws.close()
	s := Scenario{
		Options:  plan.Options{Seed: 1, Nodes: 3, Duration: 8 * time.Second},
		Module:   noGuest(t),
		Before:   otherGuest(t),
		CacheDir: t.TempDir(),
		Timeout:  time.Minute,
	}
	var pids []int
	for _, before := range []string{s.Before, s.Before, ""} {
		s.Before = before
		o := ws.run(t.Context(), s)
		require.NoError(t, o.err)
		assert.Equal(t, sim.VerdictCrash, o.verdict())
		assert.Equal(t, before != "", o.report.Before != "")
		assert.Equal(t, before != "", strings.Contains(string(o.log), `"before":"`))
		require.Len(t, ws.idle, 1)
		pids = append(pids, ws.idle[0].cmd.Process.Pid)
	}
	assert.Equal(t, pids[0], pids[1])
	assert.NotEqual(t, pids[1], pids[2])
}
