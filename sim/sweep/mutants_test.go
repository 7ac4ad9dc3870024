package sweep

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/mutant"
	"holdfast/sim/mutant/site"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeCampaign runs a campaign whose budget lasts for the seeds 1 to 4. Runs are named "MUTANT/SEED", and pass unless
// verdicts lists them. Even seeds reach mutant A.
type fakeCampaign struct {
	verdicts map[string]sim.Verdict
	slow     []string // the runs that exceed a threshold
	dir      string
	runs     []string
	output   bytes.Buffer
}

func (f *fakeCampaign) play(_ context.Context, s Scenario) runResult {
	name := fmt.Sprintf("%s%s/%d", s.Module, s.Mutant, s.Seed)
	f.runs = append(f.runs, name)
	r := passedRun(s.Seed)
	if verdict, ok := f.verdicts[name]; ok {
		r = failedRun(s.Seed, verdict)
	}
	if slices.Contains(f.slow, name) {
		r.report.Measurements = sim.Measurements{"kill": slices.Repeat([]time.Duration{time.Minute}, medianSamples)}
	}
	r.scenario = s
	r.cpu = 5 * time.Second
	r.log = []byte("a log\n")
	r.report.Mutants = map[string]bool{site.Name("A"): s.Seed%2 == 0}
	return r
}

func (f *fakeCampaign) run(t *testing.T, list ...mutant.Mutant) Score {
	t.Helper()
	c := &campaign{
		MutantOptions: MutantOptions{Mutants: list, From: 1, Budget: 20 * time.Second, Jobs: 1, Dir: f.dir},
		play:          f.play,
		stdout:        &f.output,
		bar:           newProgress(io.Discard),
	}
	score, err := c.run(t.Context())
	require.NoError(t, err)
	return score
}

func TestMutantSkipsButPaysForSeedsThatDoNotReachIt(t *testing.T) {
	var f fakeCampaign
	score := f.run(t, mutant.Mutant{ID: "A"}, mutant.Mutant{ID: "B"})
	assert.Equal(t, Score{Survived: 2, CleanSeeds: 4}, score)
	assert.Equal(t, []string{"/1", "/2", "A/2", "/3", "/4", "A/4"}, f.runs)
	assert.Contains(t, f.output.String(), "survivor A: reached in 2 of 4 seeds")
	assert.Contains(t, f.output.String(), "survivor B: reached in 0 of 4 seeds")
}

func TestCampaignStopsAtFirstCatch(t *testing.T) {
	f := fakeCampaign{verdicts: map[string]sim.Verdict{"A/2": sim.VerdictSafety}, dir: t.TempDir()}
	assert.Equal(t, Score{Caught: 1, CleanSeeds: 2}, f.run(t, mutant.Mutant{ID: "A"}))
	assert.Contains(t, f.output.String(), "A caught verdict=safety fired=order seeds=2 runs=1 undecided=0 cpu=10.0s")
	assert.FileExists(t, filepath.Join(f.dir, "A.log"))
}

func TestSeedThatFailsWithoutMutantCatchesNothing(t *testing.T) {
	f := fakeCampaign{verdicts: map[string]sim.Verdict{"/2": sim.VerdictSafety, "A/2": sim.VerdictSafety}}
	assert.Equal(t, Score{Survived: 1, CleanSeeds: 4, CleanFailed: 1}, f.run(t, mutant.Mutant{ID: "A"}))
	assert.Contains(t, f.output.String(), "without a mutant: seed=0x2 verdict=safety")
}

func TestUndecidedRunDoesNotCatchMutant(t *testing.T) {
	f := fakeCampaign{verdicts: map[string]sim.Verdict{"A/2": sim.VerdictTimeout, "A/4": verdictFailed}}
	assert.Equal(t, Score{Survived: 1, CleanSeeds: 4}, f.run(t, mutant.Mutant{ID: "A"}))
	assert.Contains(t, f.output.String(), "undecided=2")
}

func TestStandaloneMutantRunsEverySeed(t *testing.T) {
	f := fakeCampaign{verdicts: map[string]sim.Verdict{"-C.wasm/2": sim.VerdictCrash}}
	f.run(t, mutant.Mutant{ID: "C", Standalone: true})
	assert.Equal(t, []string{"/1", "-C.wasm/1", "/2", "-C.wasm/2"}, f.runs)
}

func TestFocusedMutantRepeatsOnlyFailuresWithoutMutant(t *testing.T) {
	f := fakeCampaign{verdicts: map[string]sim.Verdict{
		"A/2": sim.VerdictSafety,
		"/2":  sim.VerdictSafety,
		"A/3": sim.VerdictSafety,
	}}
	score := f.run(t, mutant.Mutant{ID: "A", Focus: mutant.Focus{Faults: []string{"kill"}}})
	assert.Equal(t, Score{Caught: 1, CleanSeeds: 2, CleanFailed: 1}, score)
	assert.Equal(t, []string{"A/1", "A/2", "/2", "A/3", "/3"}, f.runs)
	assert.Contains(t, f.output.String(), "--nodes 3 --faults kill")
}

func TestSlowMutantIsCaughtUnlessCleanRunsAreSlowToo(t *testing.T) {
	f := fakeCampaign{slow: []string{"A/2"}}
	assert.Equal(t, 1, f.run(t, mutant.Mutant{ID: "A"}).Caught)
	assert.Contains(t, f.output.String(), "A caught verdict=slow")

	f = fakeCampaign{slow: []string{"A/2", "/2"}}
	assert.Zero(t, f.run(t, mutant.Mutant{ID: "A"}).Caught)
}
