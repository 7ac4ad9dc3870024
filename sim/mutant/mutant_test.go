package mutant

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/guestbuild"
	"holdfast/sim/mutant/site"
	"holdfast/sim/patch"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every mutant is described, and has a unique ID by which it can be found.
func TestEveryMutantHasDescriptionAndUniqueID(t *testing.T) {
	var ids []string
	for _, m := range Regressions() {
		ids = append(ids, m.ID)
		assert.NotEmpty(t, m.Fault, m.ID)
		assert.NotEmpty(t, m.Known, m.ID)
		assert.NotEmpty(t, m.Edits, m.ID)
		found, ok := ByID(m.ID)
		assert.True(t, ok)
		assert.Equal(t, m, found)
	}
	assert.NotEmpty(t, ids)
	assert.Equal(t, ids, slices.Compact(slices.Clone(ids)))
	_, ok := ByID("M00")
	assert.False(t, ok)
}

// The build fails if an edit does not apply. Otherwise a mutant could silently lose its bug.
func TestBuildFailsOnStalePatch(t *testing.T) {
	m := Mutant{ID: "M99", Edits: []patch.Edit{{File: "wal/append.go", Old: "no such text", New: ""}}}
	err := guestbuild.Guest(t.Context(), BuildOptions([]Mutant{m}, filepath.Join(t.TempDir(), "guest.wasm")))
	require.ErrorIs(t, err, patch.ErrStale)
	assert.ErrorContains(t, err, "M99")
	assert.ErrorContains(t, err, "wal/append.go")
	assert.ErrorContains(t, err, "no such text")
}

func TestPatchesShareModuleIfTheyChangeOnlyBodies(t *testing.T) {
	const header = "--- a/" + testGuest + "\n+++ b/" + testGuest + "\n@@ -1 +1 @@\n"
	dir := t.TempDir()
	for name, hunk := range map[string]string{
		"body.patch":      "-\treturn a + b\n+\treturn a - b\n",
		"signature.patch": "-func clamp(n int) int {\n+func clamp(n uint) uint {\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(header+hunk), 0o600))
	}
	list, err := Load(t.Context(), []string{dir})
	require.NoError(t, err)
	require.Equal(t, []string{"body", "signature"}, IDs(list))
	assert.False(t, list[0].Standalone)
	assert.True(t, list[1].Standalone)

	_, err = Load(t.Context(), []string{dir, filepath.Join(dir, "body.patch")})
	assert.ErrorContains(t, err, "also named body")
}

const testGuest = "sim/mutant/testdata/guest/main.go"

// checkEffects builds the test guest with the mutants. effects maps each Mutant.Fault to the guest's result, or to ""
// if the run must not change.
func checkEffects(t *testing.T, list []Mutant, effects map[string]string) {
	t.Helper()
	options := BuildOptions(list, filepath.Join(t.TempDir(), "guest.wasm"))
	options.Package = "./testdata/guest"
	require.NoError(t, guestbuild.Guest(t.Context(), options))
	module, err := os.ReadFile(options.Out)
	require.NoError(t, err)
	runtime, err := engine.NewRuntime(t.Context(), "", module)
	require.NoError(t, err)
	defer func() { assert.NoError(t, runtime.Close(t.Context())) }()
	run := func(id string) (*sim.Report, string) {
		var output strings.Builder
		report, err := sim.Run(t.Context(), sim.Options{
			Options: plan.Options{Nodes: plan.MinNodes, Duration: plan.MinDuration, Faults: []string{}},
			Module:  module,
			Runtime: runtime,
			Mutant:  id,
			Logs:    &output,
		})
		require.NoError(t, err)
		return report, output.String()
	}

	clean, output := run("")
	assert.Contains(t, output, "result 1 0 failed 30\n")
	for fault, want := range effects {
		i := slices.IndexFunc(list, func(m Mutant) bool { return m.Fault == fault })
		require.NotEqual(t, -1, i, fault)
		executed := clean.Mutants[site.Name(list[i].ID)]
		assert.Equal(t, want != "", executed, fault)
		report, output := run(list[i].ID)
		assert.Contains(t, output, "result "+want, fault)
		assert.Equal(t, executed, report.Hash != clean.Hash, fault)
	}
}

func TestPatchChangesOnlyRunsThatReachIt(t *testing.T) {
	edit := func(old, new string) patch.Edit { return patch.Edit{File: testGuest, Old: old, New: new} }
	list := []Mutant{
		{ID: "M1", Fault: "with results", Edits: []patch.Edit{edit("a + b", "a - b")}},
		{ID: "M2", Fault: "without results", Edits: []patch.Edit{edit("sum(1, 2)", "sum(1, 3)")}},
		{ID: "M3", Fault: "unused", Edits: []patch.Edit{edit(`"unused"`, `"changed"`)}},
		{ID: "M4", Fault: "additions", Edits: []patch.Edit{
			edit("func main", "import \"io\"\n\nvar added = io.EOF\n\nfunc main"),
			edit(`"failed"`, "added.Error()"),
		}},
	}
	checkEffects(t, list, map[string]string{
		"with results":    "1 0 failed -10",
		"without results": "1 0 failed 40",
		"additions":       "1 0 EOF 30",
		"unused":          "",
	})
}

// Neither a compilation error nor a test that does not exist may count as a catch.
func TestOnlyFailingGoTestCatchesMutant(t *testing.T) {
	for name, c := range map[string]struct {
		test, sum     string
		caught, fails bool
	}{
		"bug":           {test: "TestSum", sum: "a - b", caught: true},
		"harmless edit": {test: "TestSum", sum: "b + a"},
		"syntax error":  {test: "TestSum", sum: "a + )", fails: true},
		"unknown test":  {test: "TestProduct", sum: "a - b", fails: true},
	} {
		m := Mutant{
			Test:  "sim/mutant/testdata/guest " + c.test,
			Edits: []patch.Edit{{File: testGuest, Old: "a + b", New: c.sum}},
		}
		caught, err := m.FailsTest(t.Context())
		assert.Equal(t, c.fails, err != nil, "%s: %v", name, err)
		assert.Equal(t, c.caught, caught, name)
	}
}
