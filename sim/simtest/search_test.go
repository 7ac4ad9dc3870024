package simtest

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestResultDoesNotDependOnCPUs(t *testing.T) {
	s := simulate(t, "two locks", System{Servers: 1, Model: counter, Without: []Fault{Kill, PowerCut}, Duration: 2 * time.Second})
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	var results [][]any
	for _, cpus := range []int{1, 5} {
		runtime.GOMAXPROCS(cpus)
		passed, f := s.search(t.Context(), runID{seed: 1, faults: allFaults}, 1000, func(uint64) {})
		require.NotNil(t, f)
		f = s.shrink(t.Context(), f)
		results = append(results, []any{passed, f.id, f.log})
	}
	assert.Equal(t, results[0], results[1])
}

func TestFaultsMustMeetProgress(t *testing.T) {
	duringFaults := func(s *simulator, first, last uint64) (totals, *failure) {
		passed, f := s.search(t.Context(), runID{seed: first, faults: allFaults}, last, func(uint64) {})
		require.Nil(t, f)
		return passed, s.checkProgressDuringFaults(t.Context(), passed)
	}
	system := System{Servers: 1, Clients: 1, Invariant: func([]Line) error { return nil }, Duration: 5 * time.Second}

	for _, seeds := range []uint64{1, 5} {
		_, f := duringFaults(simulate(t, "late", system), 1, seeds)
		require.NotNil(t, f)
		assert.Equal(t, idle, f.kind)
		assert.ErrorContains(t, f.err, "even without faults, nothing succeeds in the first 5s")
	}

	// This server is usually killed again before it has started.
	system.Without = slices.DeleteFunc(slices.Clone(faultKinds), func(kind Fault) bool { return kind == Kill })
	slow := simulate(t, "slow start", system)
	passed, f := duringFaults(slow, 1, 10)
	require.NotNil(t, f)
	assert.ErrorContains(t, f.err, "the system recovers too slowly")
	_, f = duringFaults(slow, passed.idle[0].seed, passed.idle[0].seed)
	assert.Nil(t, f, "faults can block one seed")

	_, f = duringFaults(simulate(t, "one lock", system), 1, 10)
	assert.Nil(t, f)
}

func TestSeedsDrawSingleKindsAndHeavyPreemption(t *testing.T) {
	s := System{}
	s.setDefaults()
	alone := map[Fault]int{}
	heavy := map[int]int{} // seeds by their number of heavily preempted servers
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		heavy[len(slices.DeleteFunc(drawSchedulers(r, 3), func(s scheduler) bool { return !s.heavy }))]++
		faults := s.drawFaults(r, s.hosts())
		if !slices.ContainsFunc(faults, func(f *fault) bool { return f.kind != faults[0].kind }) {
			alone[faults[0].kind]++
		}
	}
	for _, kind := range faultKinds {
		assert.Greater(t, alone[kind], 20, kind)
	}
	for servers := range 4 {
		assert.Greater(t, heavy[servers], 50, servers)
	}
}

func TestReportSuggestsExt4OnlyIfThatHelps(t *testing.T) {
	system := System{Servers: 1, Model: counter, Without: slices.DeleteFunc(slices.Clone(faultKinds), func(kind Fault) bool { return kind == PowerCut })}
	for mode, hinted := range map[string]bool{"synced file": true, "one lock": false} {
		s := simulate(t, mode, system)
		f := search(t, s)
		require.NotNil(t, f, mode)
		assert.Equal(t, hinted, s.diskHint(t.Context(), f) != "", mode)
	}
	system.Ext4 = true
	system.Seeds = 10
	assert.Nil(t, search(t, simulate(t, "synced file", system)))
}
