//go:build gate

package versus

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// Holdfast compared with itself: every part fills its lines.
func TestReturnAgainstItself(t *testing.T) {
	p := process.TestProgram(t)
	report, err := Return(t.Context(), Config{
		Ours: p, Theirs: p, Dir: t.TempDir(), Only: ReturnParts, Rounds: 1, Keys: 300, Progress: io.Discard,
		Plan: Plan{Away: []time.Duration{time.Millisecond}, Writes: 3, Idle: 100 * time.Millisecond},
	})
	require.NoError(t, err)
	want := map[string]int{
		"idle, 3 members: Raft requests": 1, "idle, 3 members: CPU": 1,
		"single write to read on a follower": 3, "single write to event on a follower": 3,
		"  acknowledged, but missing from the next read": 1,
		"down for 0.001 s: start to first read":          1, "down for 0.001 s: start to first commit that needs it": 1,
		"down for 0.001 s:   time without reads or messages": 1,
		"300 keys behind: start to first read":               1, "300 keys behind: start to first commit that needs it": 1,
		"300 keys behind:   time without reads or messages": 1,
	}
	require.Len(t, report.Lines, len(want))
	for _, l := range report.Lines {
		require.Contains(t, want, l.Name)
		assert.Len(t, l.Ours, want[l.Name], l.Name)
		assert.Len(t, l.Theirs, want[l.Name], l.Name)
		assert.Empty(t, l.Missing, l.Name)
	}
}

// A store without the v2 API is refused before anything is started.
func TestReturnNeedsV2(t *testing.T) {
	_, err := Return(t.Context(), Config{Only: ReturnParts, Theirs: process.Program{V3: true}})
	assert.ErrorContains(t, err, "does not support the v2 API")
}
