package sweep

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"holdfast/sim"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The corpus has short seeds for each probe.
func TestSeedCorpusReachesAllCoverageProbes(t *testing.T) {
	list, err := readCorpus(corpusText)
	require.NoError(t, err)
	seeds := map[string]int{}
	for _, k := range list {
		assert.NotEmpty(t, k.probes, "%v", k)
		assert.LessOrEqual(t, k.duration, time.Minute, "%v", k)
		for _, p := range k.probes {
			seeds[p]++
		}
		again, err := readCorpus(k.String())
		require.NoError(t, err)
		assert.Equal(t, []corpusSeed{k}, again)
	}
	for _, p := range sim.Probes() {
		assert.GreaterOrEqual(t, seeds[p], seedsPerProbe, "%s: play more seeds, and %s", p, regenerateCommand)
	}
}

func TestInvalidCorpusIsRejected(t *testing.T) {
	for text, want := range map[string]string{
		"# one\nseed=1 nodes=3":                                 "corpus: line 2: ",
		"seed=0x1 nodes=3 duration=20s":                         "no probe is listed",
		"seed=0x1 nodes=3 duration=twenty: half-open":           `invalid duration "twenty"`,
		"seed=0x1 nodes=2 duration=20s: half-open connection":   "out of range",
		"seed=0x1 nodes=3 duration=2000h: half-open connection": "out of range",
		"seed=-1 nodes=3 duration=20s: half-open connection":    "corpus: line 1: ",
	} {
		_, err := readCorpus(text)
		require.ErrorContains(t, err, want, text)
		assert.ErrorContains(t, err, regenerateCommand)
	}
	list, err := readCorpus("seed=0x1 nodes=3 duration=20s: a probe of old; half-open connection\n")
	require.NoError(t, err)
	assert.Equal(t,
		[]corpusSeed{{seed: 1, nodes: 3, duration: 20 * time.Second, probes: []string{"half-open connection"}}}, list)
}

// A sweep runs the corpus first, with the corpus's cluster sizes and durations, and reports probes that are no longer
// reached. The ledger distinguishes corpus seeds from range seeds.
func TestSweepRunsCorpusFirst(t *testing.T) {
	name := filepath.Join(t.TempDir(), "ledger")
	names := sim.Probes()
	corpus := []corpusSeed{
		{seed: 2, nodes: 5, duration: 20 * time.Second, probes: names[:2]},
		{seed: 0x77, nodes: 3, duration: 30 * time.Second, probes: names[2:3]},
	}
	reached := passedRun(2)
	reached.report.Probes = map[string]int{names[0]: 3}
	sw, really, _ := playedWith(t, name, 3, map[uint64]runResult{2: reached})
	sw.corpus = corpus
	var out bytes.Buffer
	sw.stdout = &out
	code, err := sw.run(t.Context())
	require.NoError(t, err)
	assert.Zero(t, code, "a seed that reaches something else is no failure")
	assert.Equal(t, []uint64{2, 0x77, 1, 2, 3}, *really)
	assert.Contains(t, out.String(), `corpus: seed=0x2 nodes=5 duration=20s no longer reaches ["`+names[1]+
		`"]; regenerate the corpus with holdfast-sim corpus`+"\n")
	assert.Contains(t, out.String(), `corpus: seed=0x77 nodes=3 duration=30s no longer reaches ["`+names[2]+`"]`)
	assert.Equal(t, "sweep from=0x1 seeds=5 passed=5 failed=0 undecided=0 module=cafe verdict=ok", lastLine(out.String()))
	assert.Equal(t, 2, sw.totals.probes[names[0]].seeds)

	again, really, last := playedWith(t, name, 4, map[uint64]runResult{2: reached})
	again.corpus = corpus
	_, err = again.run(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []uint64{4}, *really)
	assert.Equal(t, "sweep from=0x1 seeds=6 passed=6 failed=0 undecided=0 module=cafe verdict=ok", last())
}

// reaching returns a passing entry with the given duration and probes.
func reaching(seed uint64, seconds int, probes ...string) entry {
	o := passedRun(seed)
	e := entry{Duration: 20 * time.Second, Report: o.report}
	e.Report.Nodes = 3
	e.Report.VirtualNanos = int64(seconds) * 1e9
	e.Report.Probes = map[string]int{}
	for _, p := range probes {
		e.Report.Probes[p] = 1
	}
	return e
}

// The corpus has few seeds, short ones first. Each probe is reached twice if possible. Probes that
// no seed reaches are reported.
func TestCorpusPrefersFewShortSeeds(t *testing.T) {
	p := sim.Probes()
	chosen, missing := chooseCorpus([]entry{
		reaching(9, 30, p[1:]...), // expensive, and it reaches nothing new
		reaching(8, 10, p[1:]...),
		reaching(7, 12, p[2:]...),
		reaching(6, 11, p[1]),
		reaching(5, 10),
	})
	assert.Equal(t, p[:1], missing)
	assert.Equal(t, []corpusSeed{
		{seed: 8, nodes: 3, duration: 20 * time.Second, probes: p[1:]},
		{seed: 6, nodes: 3, duration: 20 * time.Second, probes: p[1:2]},
		{seed: 7, nodes: 3, duration: 20 * time.Second, probes: p[2:]},
	}, chosen)
	chosen, missing = chooseCorpus([]entry{reaching(4, 10, p...)})
	assert.Empty(t, missing)
	assert.Equal(t, []corpusSeed{{seed: 4, nodes: 3, duration: 20 * time.Second, probes: p}}, chosen)

	// The first of these seeds is the cheapest, but turns out to be redundant.
	left := append([]string{p[0]}, p[2:9]...)
	right := p[9:]
	right = append([]string{p[1]}, right...)
	pruned, missing := chooseCorpus([]entry{
		reaching(1, 1, p[:2]...),
		reaching(2, 20, left...), reaching(3, 21, left...), reaching(4, 22, right...), reaching(5, 23, right...),
	})
	assert.Empty(t, missing)
	assert.Equal(t, []corpusSeed{
		{seed: 2, nodes: 3, duration: 20 * time.Second, probes: left},
		{seed: 3, nodes: 3, duration: 20 * time.Second, probes: left},
		{seed: 4, nodes: 3, duration: 20 * time.Second, probes: right},
		{seed: 5, nodes: 3, duration: 20 * time.Second, probes: right},
	}, pruned)
}
