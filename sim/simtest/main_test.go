package simtest

import (
	"context"
	"log"
	"strconv"
	"sync"
	"testing"

	"holdfast/sim/engine"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var compilePrograms = sync.OnceValues(func() (*engine.Runtime, error) {
	return compile(context.Background(), log.Printf, "./testdata/programs")
})

// simulate returns a simulator for testdata/programs in the given mode.
func simulate(t *testing.T, mode string, s System) *simulator {
	t.Helper()
	runtime, err := compilePrograms()
	require.NoError(t, err)
	s.Env = append(s.Env, "MODE="+mode)
	s.setDefaults()
	sim, err := newSimulator(s)
	require.NoError(t, err)
	sim.runtime = runtime
	return sim
}

// search returns the first failure of the system's seeds, or nil.
func search(t *testing.T, s *simulator) *failure {
	_, f := s.search(t.Context(), runID{seed: 1, faults: allFaults}, uint64(s.Seeds), func(uint64) {})
	return f
}

// counter is the model of testdata/programs.
func counter(state, _ string) (next, output string) {
	n, _ := strconv.Atoi(state)
	return strconv.Itoa(n + 1), strconv.Itoa(n + 1)
}
