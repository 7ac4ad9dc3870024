package simtest

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"holdfast/sim/build"
	"holdfast/sim/engine"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var compilePrograms = sync.OnceValues(func() (*engine.Runtime, error) {
	module, err := build.Program(context.Background(), "./testdata/programs")
	if err != nil {
		return nil, err
	}
	return engine.NewRuntime(context.Background(), "", module, module)
})

// simulate returns a simulator for testdata/programs in the given mode.
func simulate(t *testing.T, mode string, s System) *simulator {
	t.Helper()
	runtime, err := compilePrograms()
	require.NoError(t, err)
	s.Env = append(s.Env, "MODE="+mode)
	s.setDefaults()
	return &simulator{System: s, runtime: runtime}
}

// search returns the first failure of the system's seeds, or nil.
func search(t *testing.T, s *simulator) *failure {
	for seed := range uint64(s.Seeds) {
		if f := s.run(t.Context(), runID{seed: seed + 1, faults: allFaults}); f != nil {
			return f
		}
	}
	return nil
}

// counter is the model of testdata/programs.
func counter(state, _ string) (next, output string) {
	n, _ := strconv.Atoi(state)
	return strconv.Itoa(n + 1), strconv.Itoa(n + 1)
}
