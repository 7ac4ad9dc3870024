package sweep

import (
	"os"
	"strings"
	"testing"

	"holdfast/jepsen"
	"holdfast/sim"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyCheckedPropertiesAreListed(t *testing.T) {
	checks := []jepsen.Result{
		{Checker: "linearizable", Verdict: jepsen.Legal, Operations: 5},
		{Checker: "v3-txn", Verdict: jepsen.Legal, Operations: 5},
		{Checker: "watch", Verdict: jepsen.Legal},
	}
	counts := propertyCounts{}
	for _, verdict := range []sim.Verdict{sim.VerdictOK, sim.VerdictOK, sim.VerdictSafety} {
		counts.add(passedCheckers(&sim.Report{Verdict: verdict, Checks: checks}))
	}
	var output strings.Builder
	counts.write(&output)
	assert.Contains(t, output.String(), "    2  Operations are linearizable")
	assert.NotContains(t, output.String(), "Watches")
}

func TestSimulatorPageListsTheProperties(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/simulator.md")
	require.NoError(t, err)
	for _, p := range properties {
		_, row, found := strings.Cut(string(page), "\n| "+p.text+" |")
		require.True(t, found, p.text)
		row, _, _ = strings.Cut(row, "\n")
		for _, name := range p.checkers {
			assert.Contains(t, row, "`"+name+"`", p.text)
		}
	}
}
