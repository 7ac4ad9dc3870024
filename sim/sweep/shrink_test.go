package sweep

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// writeRun writes the decision log of a failed run with the faults of a seed. It returns its name
// and the log.
func writeRun(t *testing.T, module string) (string, *sim.Decisions) {
	t.Helper()
	bytesOf, err := os.ReadFile(module)
	require.NoError(t, err)
	o := sim.Options{Options: plan.Options{Seed: 9, Nodes: 5, Duration: 20 * time.Second}}
	d := &sim.Decisions{Seed: o.Seed, Module: engine.ModuleHash(bytesOf), Plan: plan.Draw(o.Options), Verdict: sim.VerdictSafety}
	d.Faults = plan.Schedule(o.Options, &d.Plan)
	var b bytes.Buffer
	require.NoError(t, d.Write(&b))
	name := filepath.Join(t.TempDir(), "M00.log")
	require.NoError(t, os.WriteFile(name, b.Bytes(), 0o600))
	return name, d
}

// otherGuest writes a module that differs from noGuest's.
func otherGuest(t *testing.T) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "other.wasm")
	require.NoError(t, os.WriteFile(name, []byte("\x00asm\x01\x00\x00\x00\x00\x03\x01x\x00"), 0o600))
	return name
}

// shrinkingOf returns a shrinking with fake runs. fails and clean supply the verdicts for the failing and the passing
// module.
func shrinkingOf(t *testing.T, log string, fails, clean func(d *sim.Decisions) sim.Verdict) *shrinking {
	player := func(verdict func(*sim.Decisions) sim.Verdict) runner {
		return func(_ context.Context, s Scenario) runResult {
			d, err := sim.ReadDecisions(bytes.NewReader(s.Decisions))
			require.NoError(t, err)
			o := passedRun(d.Seed)
			if v := verdict(d); v != sim.VerdictOK {
				o = failedRun(d.Seed, v)
			}
			var b bytes.Buffer
			d.Verdict = o.report.Verdict
			d.Hash = uint64(o.report.Hash)
			require.NoError(t, d.Write(&b))
			o.scenario = s
			o.log = b.Bytes()
			o.cpu = time.Second
			return o
		}
	}
	return &shrinking{
		ShrinkOptions: ShrinkOptions{
			Log:           log,
			Scenario:      Scenario{Module: "mutant.wasm"},
			PassingModule: "clean.wasm",
			Budget:        time.Hour,
			Jobs:          1,
		},
		play: player(fails), clean: player(clean), bar: newProgress(&bytes.Buffer{}),
	}
}

func count(d *sim.Decisions, kinds ...string) int {
	n := 0
	for i := range d.Faults {
		for _, kind := range kinds {
			if string(d.Faults[i].Action) == kind {
				n++
			}
		}
	}
	return n
}

// A candidate is rejected if a different checker fails or if the passing build also fails.
func TestShrinkPreservesFailure(t *testing.T) {
	module := noGuest(t)
	log, d := writeRun(t, module)
	d.Faults = []fault.Fault{
		{
			ID:      1,
			Action:  fault.Kill,
			Trigger: fault.Trigger{At: 3e9},
			Target:  fault.Target{Role: fault.Any, Member: 1},
		},
		{
			ID:      2,
			Action:  fault.Pause,
			Trigger: fault.Trigger{At: 4e9},
			Target:  fault.Target{Role: fault.Any, Member: 2},
			For:     2e8,
		},
		{
			ID:      3,
			Action:  fault.Clog,
			Trigger: fault.Trigger{At: 5e9},
			Target:  fault.Target{Role: fault.Any, Member: 1},
		},
		{
			ID:      4,
			Action:  fault.Stop,
			Trigger: fault.Trigger{At: 6e9},
			Target:  fault.Target{Role: fault.Any, Member: 1},
			For:     2e8,
		},
	}
	fails := func(d *sim.Decisions) sim.Verdict {
		switch {
		case count(d, "kill") == 1 && count(d, "pause", "clog") > 0:
			return sim.VerdictSafety
		case count(d, "kill") == 1:
			return sim.VerdictLiveness // a different failure
		}
		return sim.VerdictOK
	}
	clean := func(d *sim.Decisions) sim.Verdict { // without the reset it fails as well
		if count(d, "clog") == 0 {
			return sim.VerdictCrash
		}
		return sim.VerdictOK
	}
	sh := shrinkingOf(t, log, fails, clean)
	var out bytes.Buffer
	small, err := sh.run(t.Context(), d, &out)
	require.NoError(t, err)
	left, err := sim.ReadDecisions(bytes.NewReader(small.log))
	require.NoError(t, err)
	assert.Equal(t, 1, count(left, "kill"))
	assert.Equal(t, 1, count(left, "clog"))
	assert.Len(t, left.Faults, 2)
}

// A successful run cannot be shrunk, and a failure that does not repeat is reported.
func TestShrinkRequiresFailure(t *testing.T) {
	module := noGuest(t)
	log, d := writeRun(t, module)
	ok := func(*sim.Decisions) sim.Verdict { return sim.VerdictOK }
	_, err := shrinkingOf(t, log, ok, ok).run(t.Context(), d, &bytes.Buffer{})
	assert.ErrorContains(t, err, "has no failure to shrink, because its verdict is ok")

	runs := 0
	once := func(*sim.Decisions) sim.Verdict {
		runs++
		if runs > 1 {
			return sim.VerdictOK
		}
		return sim.VerdictSafety
	}
	_, err = shrinkingOf(t, log, once, ok).run(t.Context(), d, &bytes.Buffer{})
	assert.ErrorContains(t, err, "its replay has verdict ok")
}
