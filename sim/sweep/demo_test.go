package sweep

import (
	"io"
	"testing"

	"holdfast/sim"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeDemo returns a demo that searches the seeds 1 to 4 for mutant A with the runs of f.
func fakeDemo(t *testing.T, f *fakeCampaign) *demo {
	return &demo{
		DemoOptions: DemoOptions{Range: Range{Scenario: Scenario{Mutant: "A"}, From: 1, Seeds: 4, Jobs: 1}, Dir: t.TempDir()},
		play:        f.play,
		stdout:      &f.output,
		bar:         newProgress(io.Discard),
	}
}

func TestDemoFailsUnlessSeedFindsBug(t *testing.T) {
	var f fakeCampaign
	assert.ErrorContains(t, fakeDemo(t, &f).search(t.Context()), "none of 4 seeds")

	f.verdicts = map[string]sim.Verdict{"A/2": sim.VerdictTimeout}
	assert.ErrorContains(t, fakeDemo(t, &f).search(t.Context()), "seed 0x2 did not finish")
}

func TestDemoRequiresSeedToPassWithoutBug(t *testing.T) {
	f := fakeCampaign{verdicts: map[string]sim.Verdict{"A/2": sim.VerdictSafety}}
	d := fakeDemo(t, &f)
	require.NoError(t, d.search(t.Context()))
	require.NoError(t, d.control(t.Context()))
	assert.Contains(t, f.output.String(), "Without the bug: seed=0x2 verdict=ok")

	f.verdicts["/2"] = sim.VerdictSafety
	assert.ErrorContains(t, d.control(t.Context()), "seed 0x2 did not pass without the bug")
}
