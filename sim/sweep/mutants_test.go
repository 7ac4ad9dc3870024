package sweep

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/mutant"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var twoMutants = []mutant.Mutant{{ID: "M02", Fault: "two"}, {ID: "M01", Fault: "one"}}

// newMutantTest returns a mutantTest with fake runs of 5 s each. redFrom gives the first failing seed for each mutant or
// module.
func newMutantTest(t *testing.T, redFrom map[string]uint64) (*mutantTest, *bytes.Buffer) {
	t.Helper()
	var out bytes.Buffer
	return &mutantTest{
		MutantOptions: MutantOptions{Scenario: Scenario{Options: plan.Options{Duration: 14 * time.Second}, Module: "clean.wasm"},
			Campaign: mutant.Campaign{First: 0x10, Budget: 20 * time.Second}, Campaigns: 1, Jobs: 1, Dir: t.TempDir()},
		stdout: &out, bar: newProgress(&bytes.Buffer{}),
		play: func(_ context.Context, s Scenario) runResult {
			o := passedRun(s.Seed)
			from, spoilt := redFrom[cmp.Or(s.Mutant, s.Module)]
			if spoilt && s.Seed >= from && s.UntilStep == 0 {
				o = failedRun(s.Seed, sim.VerdictSafety)
				o.log = []byte("a log\n")
			}
			o.scenario = s
			return o
		},
	}, &out
}

func TestMutationRunPassesIfAllMutantsAreCaught(t *testing.T) {
	h, out := newMutantTest(t, map[string]uint64{"M01": 0x10, "M02": 0x12})
	var page mutant.Report
	ok, err := h.run(t.Context(), twoMutants, &page)
	require.NoError(t, err)
	assert.True(t, ok)
	require.Len(t, page.Rows, 2)
	assert.Equal(t, "M01", page.Rows[0].ID)
	require.Len(t, page.Rows[0].Scores, 1)
	assert.Equal(t, 1, page.Rows[0].Scores[0].Seeds)
	assert.Equal(t, 3, page.Rows[1].Scores[0].Seeds)
	assert.Equal(t, uint64(0x12), page.Rows[1].Scores[0].Seed)
	assert.Equal(t, mutant.Score{Seeds: 3, CPU: 15 * time.Second}, page.Clean, "every seed that was spent, once")
	assert.Contains(t, out.String(),
		"M02  3 seeds, 0 undecided, 15.0 CPU s: caught by seed=0x12 verdict=safety fired=order\n"+
			"  holdfast-sim run --seed 0x12 --nodes 3 --duration 14s --mutant M02 --module clean.wasm\n")
	log, err := os.ReadFile(filepath.Join(h.Dir, "M02.log"))
	require.NoError(t, err)
	assert.Equal(t, "a log\n", string(log))
}

// Each campaign has its own seeds, and the clean module runs the seeds of all campaigns.
func TestMutantCampaignsUseSeparateSeeds(t *testing.T) {
	h, out := newMutantTest(t, map[string]uint64{"M01": 0x10, "M02": 0x10 + mutant.CampaignStride + 2})
	h.Campaigns = 3
	var page mutant.Report
	ok, err := h.run(t.Context(), twoMutants, &page)
	require.NoError(t, err)
	assert.True(t, ok, "both were caught, if not by every campaign")
	require.Len(t, page.Rows, 2)
	var seeds []uint64
	for _, s := range page.Rows[1].Scores {
		seeds = append(seeds, s.Seed)
	}
	assert.Equal(t, []uint64{0x13, 0x10 + mutant.CampaignStride + 2, 0x10 + 2*mutant.CampaignStride}, seeds)
	assert.Equal(t, []int{3, 2}, []int{page.Rows[0].Caught(), page.Rows[1].Caught()})
	assert.Equal(t, mutant.Score{Seeds: 4 + 3 + 1, CPU: 40 * time.Second}, page.Clean)
	assert.Contains(t, out.String(),
		"M02  4 seeds, 0 undecided, 20.0 CPU s: survived\nM02  3 seeds, 0 undecided, 15.0 CPU s: caught by seed=0x100012 ")
	assert.FileExists(t, filepath.Join(h.Dir, "M02.log"))
}

// A limited number of missed mutants, and of undecided clean runs, is allowed.
func TestMutationTestAllowsLimitedMisses(t *testing.T) {
	h, _ := newMutantTest(t, map[string]uint64{"M01": 0x10})
	h.MaxMissed = 1
	ok, err := h.run(t.Context(), twoMutants, &mutant.Report{})
	require.NoError(t, err)
	assert.True(t, ok)

	h, _ = newMutantTest(t, map[string]uint64{"M01": 0x10, "M02": 0x10})
	play := h.play
	h.play = func(ctx context.Context, s Scenario) runResult {
		o := play(ctx, s)
		if s.Mutant == "" {
			o.report.Verdict = sim.VerdictTimeout
		}
		return o
	}
	ok, err = h.run(t.Context(), twoMutants, &mutant.Report{})
	require.NoError(t, err)
	assert.False(t, ok, "one of one")
}

// The test fails if a mutant is missed, or if the clean module fails on a seed that was used for a mutant.
func TestMutationRunFailsOnWrongResult(t *testing.T) {
	h, out := newMutantTest(t, map[string]uint64{"M01": 0x10})
	var page mutant.Report
	ok, err := h.run(t.Context(), twoMutants, &page)
	require.NoError(t, err)
	assert.False(t, ok)
	assert.Equal(t, 1, page.Caught())
	assert.Equal(t, 4, page.Clean.Seeds)
	assert.Contains(t, out.String(), "M02  4 seeds, 0 undecided, 20.0 CPU s: survived\n")

	h, out = newMutantTest(t, map[string]uint64{"M01": 0, "M02": 0, "clean.wasm": 0x10})
	page = mutant.Report{}
	ok, err = h.run(t.Context(), twoMutants, &page)
	require.NoError(t, err)
	assert.False(t, ok)
	assert.Equal(t, 2, page.Caught())
	assert.True(t, page.Clean.Caught)
	assert.Contains(t, out.String(), "clean module: seed=0x10 verdict=safety fired=order\n")
}

// An undecided run does not catch a mutant. A run without a report is an error.
func TestUndecidedRunDoesNotCatchMutant(t *testing.T) {
	out, err := outcomeOf(&runResult{report: &Result{Verdict: verdictFailed, Detail: "nothing tested\nmore"}})
	require.NoError(t, err)
	assert.False(t, out.Failed())
	assert.Equal(t, "nothing tested", out.Detail)
	killed := errors.New("killed")
	_, err = outcomeOf(&runResult{err: killed})
	require.ErrorIs(t, err, killed)
}
