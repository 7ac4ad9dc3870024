package sweep

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/sim"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// playedWith returns a sweep with fake outcomes and a ledger, and records which seeds actually run.
func playedWith(t *testing.T, name string, seeds uint64, special map[uint64]runResult) (*sweep, *[]uint64, func() string) {
	t.Helper()
	sw, out := played(t, seeds, special)
	l, err := openLedger(name, sw.head(), sw.Scenario.Duration)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.close()) })
	var really []uint64
	play := sw.play
	sw.ledger = l
	sw.play = func(ctx context.Context, s Scenario) runResult {
		really = append(really, s.Seed)
		return play(ctx, s)
	}
	return sw, &really, func() string { return lastLine(out.String()) }
}

// A resumed sweep counts passing seeds without rerunning them, and reruns all others.
func TestResumedSweepSkipsPassedSeeds(t *testing.T) {
	name := filepath.Join(t.TempDir(), "ledger")
	first, really, last := playedWith(t, name, 4, map[uint64]runResult{2: failedRun(2, sim.VerdictSafety), 3: undecided(3)})
	_, err := first.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []uint64{1, 2, 3, 4}, *really)
	assert.Equal(t, "sweep from=0x1 seeds=4 passed=2 failed=1 undecided=1 module=cafe verdict=safety", last())

	again, really, last := playedWith(t, name, 6, nil)
	_, err = again.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []uint64{2, 3, 5, 6}, *really)
	assert.Equal(t, "sweep from=0x1 seeds=6 passed=6 failed=0 undecided=0 module=cafe verdict=ok", last())
	whole, _ := played(t, 6, nil)
	_, err = whole.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, whole.totals, again.totals)
}

func TestSweepResumesFromTruncatedResultsFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "ledger")
	sw, _, _ := playedWith(t, name, 3, nil)
	_, err := sw.run(t.Context())
	require.NoError(t, err)
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(name, text[:len(text)-7], 0o644))

	again, really, last := playedWith(t, name, 3, nil)
	_, err = again.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []uint64{3}, *really)
	assert.Equal(t, "sweep from=0x1 seeds=3 passed=3 failed=0 undecided=0 module=cafe verdict=ok", last())
	after, err := os.ReadFile(name)
	require.NoError(t, err)
	assert.Equal(t, string(text), string(after))
}

func TestResultsFileOfDifferentSweepIsRejected(t *testing.T) {
	head := ledgerHead{Module: "cafe", Flags: "--nodes 3"}
	for name, c := range map[string]struct{ text, message string }{
		"another module": {
			`{"module":"beef","flags":"--nodes 3"}` + "\n",
			`line 1: recorded with module "beef", commit "", and flags "--nodes 3", but this sweep uses "cafe"`,
		},
		"other flags": {
			`{"module":"cafe","flags":"--nodes 5"}` + "\n",
			`line 1: recorded with module "cafe", commit "", and flags "--nodes 5", but this sweep uses`,
		},
		"other sources": {`{"module":"cafe","commit":"f00","flags":"--nodes 3"}` + "\n", `commit "f00"`},
		"no ledger":     {"hello\n", "line 1: invalid character"},
		"no line":       {"{}", "is not a ledger; specify this sweep's ledger"},
		"a failed seed": {
			`{"module":"cafe","flags":"--nodes 3"}` + "\n" + `{"report":{"verdict":"safety"}}` + "\n",
			"line 2: not a passing seed; specify this sweep's ledger",
		},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "ledger")
			require.NoError(t, os.WriteFile(file, []byte(c.text), 0o644))
			_, err := openLedger(file, head, time.Minute)
			require.ErrorContains(t, err, c.message)
			assert.ErrorAs(t, err, new(UsageError))
			after, err := os.ReadFile(file)
			require.NoError(t, err)
			assert.Equal(t, c.text, string(after), "it is left as it was")
		})
	}
	_, err := openLedger(filepath.Join(t.TempDir(), "none", "ledger"), head, time.Minute)
	require.ErrorContains(t, err, "resume:")
}
