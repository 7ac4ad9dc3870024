package sweep

import (
	"strings"
	"testing"

	"holdfast/sim"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The window reassembles lines that arrive in pieces, and keeps only those that are requested.
func TestStepWindowKeepsRequestedLines(t *testing.T) {
	w := &stepWindow{from: 2, to: 3}
	for _, piece := range []string{"1 a", "\n2 ", "b\n3 c\n4", " d\n5 e\n"} {
		n, err := w.Write([]byte(piece))
		require.NoError(t, err)
		assert.Equal(t, len(piece), n)
	}
	assert.Equal(t, []stepLine{{step: 2, text: "2 b"}, {step: 3, text: "3 c"}}, w.lines)
}

// Equal timelines, and one that is longer than the other.
func TestTimelineDiffOutput(t *testing.T) {
	acts := []sim.TimelineEvent{
		{At: 1e9, Who: "m1", What: "start", Detail: "incarnation 1"},
		{At: 2e9, Who: "m1", What: "leader", Detail: "term 2"},
	}
	var b strings.Builder
	showEvents(acts, acts, &b)
	assert.Contains(t, b.String(), "the timelines are identical")
	b.Reset()
	showEvents(acts[:1], acts, &b)
	assert.Equal(t,
		"the timelines diverge at 2.000000 s\nboth     1.000000  m1    start       incarnation 1\nA  > end of timeline\nB  >     2.000000  m1    leader      term 2\n", b.String())
}
