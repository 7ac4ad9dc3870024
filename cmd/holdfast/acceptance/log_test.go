//go:build gate

package acceptance_test

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/jepsen/process"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var slowWarning = regexp.MustCompile(`: slow |the (disk|network) is slow|the process is short of CPU time`)

// logged returns the lines of a member's log that contain any of parts. It omits warnings about slow operations, which
// depend on machine load.
func logged(t *testing.T, m *process.Node, parts ...string) (lines []string) {
	t.Helper()
	log, err := os.ReadFile(m.LogFile)
	require.NoError(t, err)
	for line := range strings.Lines(string(log)) {
		for _, part := range parts {
			if strings.Contains(line, part) && !slowWarning.MatchString(line) {
				lines = append(lines, strings.TrimSpace(line))
				break
			}
		}
	}
	return lines
}

// Every kind of node starts, serves, stops and restarts without logging a warning.
func TestNormalOperationLogsNoWarnings(t *testing.T) {
	program := process.TestProgram(t)
	c := process.TestCluster(t, program, 3)
	var members []*process.Node
	for _, m := range c.Members { // includes the leader
		require.NoError(t, m.Stop())
		require.NoError(t, m.Start())
		require.NoError(t, m.WaitReady(t.Context()))
	}
	members = append(members, c.Members...)
	start := func(name string, flags ...string) *process.Node {
		m, err := process.New(program, t.TempDir(), name)
		require.NoError(t, err)
		m.Extra = flags
		require.NoError(t, m.Start())
		t.Cleanup(func() { assert.NoError(t, m.Kill()) })
		require.Eventually(t, func() bool {
			_, status, _ := process.Fetch(t.Context(), m.ClientURL+"/v1/agent/self")
			return status == http.StatusOK
		}, 2*timeout, 10*time.Millisecond)
		members = append(members, m)
		return m
	}
	first := strings.TrimPrefix(start("a", "--server", "--bootstrap").PeerURL, "http://")
	start("idle", "--server")
	start("second", "--server", "--join", first)
	start("client", "--client", "--join", first)
	for _, m := range members {
		require.NotEmpty(t, logged(t, m, "[INFO]"))
		require.Empty(t, logged(t, m, "[WARN]", "[ERROR]"), m.Name)
	}
}

// While a member is down, the others do not log each attempt to reach it.
func TestUnreachableMemberDoesNotFloodLog(t *testing.T) {
	c := process.TestCluster(t, process.TestProgram(t), 3)
	away := c.Members[2]
	require.NoError(t, away.Stop())
	about := func(part string) (lines []string) {
		for _, m := range c.Members[:2] {
			lines = append(lines, logged(t, m, part)...)
		}
		return lines
	}
	peer := "peer " + strings.TrimPrefix(away.PeerURL, "http://") + " is "
	silent := peer + "unreachable"
	eventually := func(part string) {
		t.Helper()
		require.Eventually(t, func() bool { return len(about(part)) > 0 }, time.Minute, 10*time.Millisecond, part)
	}
	eventually("[INFO]  raft: " + silent + ": ")
	eventually("[WARN]  raft: " + silent + ": ")
	require.Regexp(t, `connection refused \(\d\d+ times in 1\d(\.\d)?s\)$`, about("[WARN]")[0])
	require.NoError(t, away.Start())
	eventually("[INFO]  raft: " + peer + "reachable again after ")
	for _, m := range c.Members[:2] { // one member may have sent only a vote request
		require.LessOrEqual(t, len(logged(t, m, silent, peer+"reachable")), 3)
	}
	require.Len(t, about("[WARN]"), 1)
}
