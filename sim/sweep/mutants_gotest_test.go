//go:build gate

package sweep

import (
	"io"
	"strings"
	"testing"
	"time"

	"holdfast/sim/mutant"
	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func editMutated(old, replacement string) []patch.Edit {
	return []patch.Edit{{File: "sim/sweep/testdata/mutated/mutated.go", Old: old, New: replacement}}
}

// runTestStage runs the tests in testdata/mutated, of which one always fails.
func runTestStage(t *testing.T, budget, slack time.Duration, list ...mutant.Mutant) (TestScore, string) {
	t.Helper()
	var output strings.Builder
	s := &testStage{
		MutantOptions: MutantOptions{Mutants: list, Budget: budget, Jobs: 1},
		patterns:      []string{"./testdata/mutated", "./testdata/mutated/caller"},
		slack:         slack,
		stdout:        &output,
		bar:           newProgress(io.Discard),
	}
	score, err := s.run(t.Context())
	require.NoError(t, err)
	return score, output.String()
}

func TestMutantIsKilledOnlyByTestsThatPassWithoutIt(t *testing.T) {
	score, output := runTestStage(t, time.Hour, time.Hour,
		mutant.Mutant{ID: "own", Edits: editMutated("return one", "return 0")},
		mutant.Mutant{ID: "other", Edits: editMutated("return 2", "return 0")},
		mutant.Mutant{ID: "standalone", Edits: editMutated("one = 1", "one = 0"), Standalone: true},
		mutant.Mutant{ID: "memory", Edits: editMutated("return one", "return min(1, len(make([]byte, 5<<30)))")},
		mutant.Mutant{ID: "equivalent", Edits: editMutated("return 2", "return 1 + 1")},
		mutant.Mutant{ID: "untested", Edits: editMutated("return 3", "return 0")})
	assert.Equal(t, TestScore{Killed: 4, Survivors: []string{"equivalent", "untested"}, CleanFailed: 1}, score)
	assert.Contains(t, output, "other killed by holdfast/sim/sweep/testdata/mutated/caller.TestTwo")
	assert.Contains(t, output, "equivalent passed tests=1/1")
	assert.Contains(t, output, "untested passed tests=0/0")
}

func TestHangInOwnPackageKillsMutantRegardlessOfBudget(t *testing.T) {
	score, output := runTestStage(t, 0, time.Second,
		mutant.Mutant{ID: "hang", Edits: editMutated("return one", "select {}")},
		mutant.Mutant{ID: "other", Edits: editMutated("return 2", "return 0")})
	assert.Equal(t, TestScore{Killed: 1, Survivors: []string{"other"}, CleanFailed: 1}, score)
	assert.Contains(t, output, "other passed tests=0/1")
}
