//go:build gate

package bootstrap

import (
	"bytes"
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

// Manual bootstrapping works, and each common mistake produces a helpful error.
func TestGuide(t *testing.T) {
	var out bytes.Buffer
	turns, err := Run(t.Context(), Config{Program: process.TestProgram(t), Dir: t.TempDir(), Network: "127.0.77", Out: &out})
	require.NoError(t, err, out.String())
	require.NotEmpty(t, turns)
	var table bytes.Buffer
	require.NoError(t, WriteTable(&table, turns))
	assert.Equal(t, len(turns)+2, strings.Count(table.String(), "\n"))
}

// A step that does not do what it should ends the run.
func TestFailedStep(t *testing.T) {
	w := &walk{ctx: t.Context(), cfg: Config{Program: process.Program{Path: "false"}, Out: &bytes.Buffer{}}, nodes: map[string]*node{"A": {Member: &process.Member{}}}}
	require.ErrorContains(t, types("A", joinedOne, "join")(w), "exit status 1")
	require.ErrorContains(t, w.recordTurn(Turn{Said: "all is well"}, []string{"remove raft/"}), "does not mention")
	w.cfg.Program.Path = "true"
	require.ErrorContains(t, types("A", joinedOne, "join")(w), "was expected")
	require.ErrorContains(t, refused("x", "A", nil, "join")(w), "unexpectedly succeeded")
}
