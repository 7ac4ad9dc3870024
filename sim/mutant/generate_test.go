//go:build gate

package mutant

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/sim"
	"holdfast/sim/build"
	"holdfast/sim/engine"
	"holdfast/sim/mutant/site"
	"holdfast/sim/patch"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testGuest = "sim/mutant/testdata/guest/main.go"

func TestGeneratedMutantsHaveUniqueIDs(t *testing.T) {
	all, err := Generate(t.Context())
	require.NoError(t, err)
	ids := IDs(all)
	slices.Sort(ids)
	assert.Equal(t, len(all), len(slices.Compact(ids)))
}

func TestSampleSurvivesUnrelatedEdits(t *testing.T) {
	before, err := generateIn("../..", testGuest)
	require.NoError(t, err)
	after, err := mutate(testGuest, "\n\n"+strings.Replace(before[0].file.source, `"failed"`, `"an error"`, 1))
	require.NoError(t, err)
	slices.Reverse(after)
	assert.Equal(t, IDs(Sample(before, 5, 1)), IDs(Sample(after, 5, 1)))
	assert.NotEqual(t, IDs(Sample(before, 5, 1)), IDs(Sample(before, 5, 2)))
	assert.Len(t, Sample(before, 1000, 1), len(before))
}

// effect is the expected behavior of a mutant of the test guest.
type effect struct {
	result   string // empty if the run must not change at all
	executed bool
}

// checkEffects builds the test guest with the mutants. The keys of effects are suffixes of Mutant.Fault.
func checkEffects(t *testing.T, list []Mutant, effects map[string]effect) {
	t.Helper()
	options := BuildOptions(list, filepath.Join(t.TempDir(), "guest.wasm"))
	options.Package = "./testdata/guest"
	require.NoError(t, build.Guest(t.Context(), options))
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
		i := slices.IndexFunc(list, func(m Mutant) bool { return strings.HasSuffix(m.Fault, fault) })
		require.NotEqual(t, -1, i, fault)
		differs, executed := clean.Mutants[site.Name(list[i].ID)]
		assert.Equal(t, want.executed, executed, fault)
		assert.Equal(t, want.result != "", differs, fault)
		report, output := run(list[i].ID)
		assert.Contains(t, output, "result "+want.result, fault)
		assert.Equal(t, differs, report.Hash != clean.Hash, fault)
	}
}

func TestGeneratedMutantChangesOnlyRunsThatReachIt(t *testing.T) {
	list, err := generateIn("../..", testGuest)
	require.NoError(t, err)
	checkEffects(t, list, map[string]effect{
		"negate condition: n >= 3":                 {executed: true, result: "0 3 failed 30"},
		"move boundary to >: n >= 3":               {executed: true, result: "1 3 failed 30"},
		"drop statement: if n >= 3 {...}":          {executed: true, result: "1 3 failed 30"},
		"drop statement: n = 0":                    {executed: true, result: "1 3 failed 30"},
		"drop error check: if err != nil":          {executed: true, result: "1 0 ok 30"},
		"move boundary to >=: len(os.Args) > 1000": {executed: true},
		"drop operand of &&: a > b":                {executed: true, result: "1 0 failed 0"},
		"drop operand of ||: a == 1":               {executed: true, result: "1 0 failed 10"},
		"drop operand of ||: b == 0":               {executed: true},
		"drop statement: unused()":                 {},
	})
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
	checkEffects(t, list, map[string]effect{
		"with results":    {executed: true, result: "1 0 failed -10"},
		"without results": {executed: true, result: "1 0 failed 40"},
		"additions":       {executed: true, result: "1 0 EOF 30"},
		"unused":          {},
	})
}
