//go:build gate

package health

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holdfast/jepsen/process"
)

func TestMain(m *testing.M) {
	// The thread that starts daemons exists as long as the process.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}

// Each state is seen in all places.
func TestStates(t *testing.T) {
	program := process.TestProgram(t)
	t.Run("planted", func(t *testing.T) { wrongHealth(t, program) })
	var out bytes.Buffer
	seen, err := Run(t.Context(), Config{Program: program, Dir: t.TempDir(), Out: &out})
	require.NoError(t, err, out.String())
	states := map[string]bool{}
	for _, s := range seen {
		states[s.State] = true
	}
	assert.Len(t, states, 5)
	var table bytes.Buffer
	require.NoError(t, WriteTable(&table, seen))
	assert.Equal(t, len(seen)+2, strings.Count(table.String(), "\n"))
}

// wrongHealth checks that a node is found that shows another state, another cause, or another readiness.
func wrongHealth(t *testing.T, program process.Program) {
	s := &stage{ctx: t.Context(), cfg: &Config{Program: program, Dir: t.TempDir(), Out: io.Discard}}
	idle := s.member("idle")
	idle.Extra = []string{"--server"}
	s.start(idle)
	t.Cleanup(func() { require.NoError(t, s.clear()) })
	right := regexp.MustCompile("^not part of a cluster")
	s.sees("unknown", !serves, "planted", "not part of a cluster.*", idle)
	require.NoError(t, s.err)
	for _, wrong := range []struct {
		state   string
		serves  bool
		message *regexp.Regexp
		place   string
	}{
		{"healthy", serves, right, "/api/v1/status"},
		{"unknown", !serves, regexp.MustCompile("^all is well"), "/api/v1/status"},
		{"unknown", serves, right, "/readyz"},
	} {
		_, err := s.look(idle, wrong.state, wrong.serves, wrong.message)
		require.ErrorContains(t, err, wrong.place)
	}
}
