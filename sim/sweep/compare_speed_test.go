package sweep

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Two builds run the same seeds alternately. A ratio below the threshold fails.
func TestSpeedComparisonFailsBelowThreshold(t *testing.T) {
	own := simulator{program: "own"}
	other := simulator{program: "other"}
	var order []string
	play := func(_ context.Context, s simulator, _ uint64, c comparison) (float64, error) {
		order = append(order, s.program)
		speed := map[string]float64{"own": 12, "other": 8}[s.program]
		if c.name == "idle" {
			speed *= speed
		}
		return speed, nil
	}
	for _, c := range []struct {
		minimums []float64
		code     int
		want     string
	}{
		{[]float64{0, 0}, 0, "mean 12.0, baseline 8.0: x1.50; expected at least x0: ok\n"},
		{[]float64{1.5, 2.2}, 0, "x1.50; expected at least x1.5: ok\n"},
		{[]float64{1.6, 0}, exitFailed, "x1.50; expected at least x1.6: too slow\n"},
		{[]float64{0, 2.3}, exitFailed, "x2.25; expected at least x2.3: too slow\n"},
	} {
		order = nil
		var out bytes.Buffer
		code, err := compareSpeed(t.Context(), play, own, other, c.minimums, &out)
		require.NoError(t, err)
		assert.Equal(t, c.code, code)
		assert.Contains(t, out.String(), c.want)
		assert.Contains(t, out.String(), "mean 144.0, baseline 64.0: x2.25; ")
		assert.Equal(t, slices.Repeat([]string{"own", "other"}, 2*againstRounds), order)
	}
	killed := func(context.Context, simulator, uint64, comparison) (float64, error) { return 0, errors.New("killed") }
	_, err := compareSpeed(t.Context(), killed, own, other, []float64{0, 0}, new(bytes.Buffer))
	require.ErrorContains(t, err, "killed")
}

// The speed is parsed even if a seed failed. If it is missing, the error includes the command.
func TestSpeedIsParsedFromSweepOutput(t *testing.T) {
	program := filepath.Join(t.TempDir(), "holdfast-sim")
	script := func(text string) {
		require.NoError(t, os.WriteFile(program, []byte("#!/bin/sh\n"+text), 0o700))
	}
	script("echo 'virtual s per CPU s                              7.7'; exit 3\n")
	speed, err := callSweep("")(t.Context(), simulator{program: program, module: "m"}, 5, comparisons[0])
	require.NoError(t, err)
	assert.InDelta(t, 7.7, speed, 0)

	script("echo broken; exit 2\n")
	_, err = callSweep("dir")(t.Context(), simulator{program: program, module: "m"}, 5,
		comparison{name: "", seeds: 2, args: nil})
	require.ErrorContains(t, err,
		program+" sweep --module m --nodes 3 --from 5 --seeds 2 --cache dir: exit status 2\nbroken")
	script("exit 0\n")
	_, err = callSweep("")(t.Context(), simulator{program: program, module: "m"}, 5, comparisons[0])
	require.ErrorIs(t, err, errNoSpeed)
	_, err = callSweep("")(t.Context(), simulator{program: "/nowhere/holdfast-sim", module: "m"}, 5, comparisons[0])
	require.ErrorContains(t, err, "/nowhere/holdfast-sim sweep")
}
