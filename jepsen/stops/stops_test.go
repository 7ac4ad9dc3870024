//go:build gate

package stops

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// A member that is stopped under load answers every write that it applies. One that is killed does
// not, which is detected. For the full run see holdfast-jepsen stops.
func TestStops(t *testing.T) {
	program := process.TestProgram(t)
	cfg := Config{Program: program, Dir: t.TempDir(), Members: 1, Writers: 64, Stops: 4, Progress: io.Discard}
	rep, err := Run(t.Context(), cfg)
	require.NoError(t, err)
	require.NoError(t, rep.Err())
	require.Equal(t, 4, rep.Stops)
	require.GreaterOrEqual(t, rep.Answered, 4*64*writesBefore)

	cfg.end = (*process.Member).Kill
	for try := 0; try < 20 && rep.Err() == nil; try++ { // a kill shows nothing if it finds the member idle
		cfg.Dir = t.TempDir()
		rep, err = Run(t.Context(), cfg)
		require.NoError(t, err)
	}
	require.ErrorIs(t, rep.Err(), ErrUnanswered)
}

// Invalid counts are refused before anything is started.
func TestConfigIsChecked(t *testing.T) {
	_, err := Run(t.Context(), Config{Members: 1, Writers: 1})
	require.ErrorContains(t, err, "at least 1 of everything")
}
