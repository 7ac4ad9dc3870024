package sweep

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRunReportRoundTrip(t *testing.T) {
	sent := passedRun(0xffffffffffffffff).report
	sent.Hash = 0x8000000000000001
	text, err := json.Marshal(sent)
	require.NoError(t, err)
	assert.Contains(t, string(text), `"hash":"0x8000000000000001"`)
	var got Result
	require.NoError(t, json.Unmarshal(text, &got))
	assert.Equal(t, *sent, got)
	require.Error(t, json.Unmarshal([]byte(`{"seed":"xyz"}`), &got))
}

func TestTailWriterKeepsLastBytes(t *testing.T) {
	w := &tailWriter{max: 8}
	for _, text := range []string{"abc", "defghij", "", "klmnopqrstuvwxyz", "!"} {
		n, err := w.Write([]byte(text))
		require.NoError(t, err)
		assert.Equal(t, len(text), n)
	}
	assert.Equal(t, "tuvwxyz!", string(w.kept))
}

func TestWorkerPoolLimitsConcurrency(t *testing.T) {
	running := make(chan struct{}, 2)
	maximum := 0
	next, done := 0, 0
	each(t.Context(), 2,
		func() (int, bool) { next++; return next, next <= 20 },
		func(job int) int {
			select {
			case running <- struct{}{}:
			default:
				return -1 // more than two at a time
			}
			<-running
			return job
		},
		func(r int) {
			done++
			maximum = min(maximum, r)
		}, func() {})
	assert.Equal(t, 20, done)
	assert.Zero(t, maximum)
}

// If the second run of a seed differs the test stops and names the step.
func TestDeterminismCheckReportsDivergentStep(t *testing.T) {
	different := runResult{report: &Result{Verdict: sim.VerdictNondeterminism, Detail: "first difference: step 77"}}
	for bad, want := range map[uint64]int{0: 0, 3: 13} {
		var out bytes.Buffer
		code, err := checkDeterministic(t.Context(), Range{From: 1, Seeds: 5, Jobs: 1}, "cafe",
			func(_ context.Context, s Scenario) runResult {
				o := passedRun(s.Seed)
				if s.Seed == bad {
					o = different
				}
				o.scenario = s
				return o
			}, &out, newProgress(&bytes.Buffer{}))
		require.NoError(t, err)
		assert.Equal(t, want, code)
		assert.Equal(t, bad != 0, strings.Contains(out.String(), "step 77"))
		assert.Equal(t, bad != 0, !strings.Contains(out.String(), "equal=5"))
	}
}

// A seed whose checker timed out is still compared and counted.
func TestDeterminismCheckIgnoresCheckerTimeout(t *testing.T) {
	var out bytes.Buffer
	code, err := checkDeterministic(t.Context(), Range{From: 1, Seeds: 3, Jobs: 1, Verbose: true}, "cafe",
		func(_ context.Context, s Scenario) runResult {
			o := passedRun(s.Seed)
			o.scenario = s
			if s.Seed == 2 {
				o.report.CheckTimeouts = 1
				o.report.Verdict = sim.VerdictTimeout
				o.report.Fired = sim.FiredLimit
			}
			return o
		}, &out, newProgress(&bytes.Buffer{}))
	require.NoError(t, err)
	assert.Zero(t, code)
	assert.Contains(t, out.String(), " twice, checkers that timed out: 1\n")
	assert.Equal(t, "determinism from=0x1 seeds=3 equal=3 undecided=1 module=cafe verdict=ok", lastLine(out.String()))
}

// Two runs are compared unless either failed. A checker timeout is not a failure, but remains the verdict if the runs
// match.
func TestSmokeCheckIgnoresCheckerTimeout(t *testing.T) {
	ok := sim.Report{Verdict: sim.VerdictOK}
	late := sim.Report{Verdict: sim.VerdictTimeout, Fired: sim.FiredLimit, CheckTimeouts: 1}
	given := sim.Report{Verdict: sim.VerdictTimeout}
	bad := sim.Report{Verdict: sim.VerdictSafety, Fired: "order", CheckTimeouts: 1}
	different := sim.Report{Verdict: sim.VerdictNondeterminism}
	for _, c := range []struct {
		name          string
		first, second sim.Report
		runs          int
		want          sim.Verdict
		timeouts      int
	}{
		{name: "green", first: ok, second: ok, runs: 2, want: sim.VerdictOK},
		{name: "late twice", first: late, second: late, runs: 2, want: sim.VerdictTimeout, timeouts: 1},
		{name: "late at first", first: late, second: ok, runs: 2, want: sim.VerdictTimeout, timeouts: 1},
		{name: "late the second time", first: ok, second: late, runs: 2, want: sim.VerdictTimeout, timeouts: 1},
		{name: "late, and different", first: late, second: different, runs: 2, want: sim.VerdictNondeterminism, timeouts: 1},
		{name: "out of real time", first: given, second: ok, runs: 1, want: sim.VerdictTimeout},
		{name: "out of real time later", first: late, second: given, runs: 2, want: sim.VerdictTimeout, timeouts: 1},
		{name: "a finding", first: bad, second: ok, runs: 1, want: sim.VerdictSafety, timeouts: 1},
		{name: "a finding later", first: late, second: bad, runs: 2, want: sim.VerdictSafety, timeouts: 1},
	} {
		runs := 0
		play := func(rep sim.Report) func(sim.Options) (*sim.Report, error) {
			return func(o sim.Options) (*sim.Report, error) {
				assert.Equal(t, runs == 0, o.Record, c.name)
				assert.Equal(t, runs == 0, o.Decisions == nil, "%s: the second run is the log of the first", c.name)
				runs++
				if o.Log == nil {
					return &rep, nil
				}
				return &rep, (&sim.Decisions{Plan: plan.Draw(o.Options)}).Write(o.Log)
			}
		}
		var out bytes.Buffer
		rep, err := compareWithReplay(sim.Options{Options: plan.Options{Nodes: 3, Duration: 10 * time.Second}}, &out, play(c.first),
			play(c.second))
		require.NoError(t, err)
		assert.Equal(t, c.want, rep.Verdict, c.name)
		assert.Equal(t, c.runs, runs, c.name)
		assert.Equal(t, c.timeouts, rep.CheckTimeouts, c.name)
	}
}

// Hashes are compared for all complete runs, even if a checker timed out.
func TestRunIsCompleteAfterCheckerTimeout(t *testing.T) {
	for want, reps := range map[bool][]sim.Report{
		true: {
			{Verdict: sim.VerdictOK},
			{Verdict: sim.VerdictSafety},
			{Verdict: sim.VerdictTimeout, Fired: sim.FiredLimit},
		},
		false: {{Verdict: sim.VerdictTimeout}},
	} {
		for _, rep := range reps {
			assert.Equal(t, want, Complete(&rep), "%+v", rep)
		}
	}
}
