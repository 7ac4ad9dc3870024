package patroni

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const undisturbed = `2026-12-18 15:58:00.692 UTC [9420] LOG:  database system is ready to accept connections
2026-12-18 15:59:22,324 INFO: no action. I am (pg1), the leader with the lock
2026-12-18 15:59:32,315 INFO: Retrying on http://127.0.0.1:25374
2026-12-18 15:59:38,824 INFO: no action. I am (pg1), the leader with the lock
2026-12-18 15:59:42,330 INFO: no action. I am (pg1), the leader with the lock
`

// Only lines after the given offset count, and any promotion or demotion message is a failure.
func TestReportFindsRoleChangesInPatroniLog(t *testing.T) {
	const start = "2026-12-18 15:58:02,344 INFO: promoted self to leader by acquiring session lock\n"
	for _, c := range []struct {
		name, more string
		lost       bool
	}{
		{"nothing", "", false},
		{"refused", "2026-12-18 16:00:00,000 INFO: not promoting because failed to update leader lock in DCS\n", false},
		{"demoted", "2026-12-18 16:00:00,000 INFO: demoted self because DCS is not accessible and I was a leader\n", true},
		{
			"demoting",
			"2026-12-18 16:00:00,000 INFO: Demoting self (offline)\n2026-12-18 16:00:00,001 INFO: demoting self because DCS is not accessible\n",
			true,
		},
		{"promoted", "2026-12-18 16:00:00,000 INFO: promoted self to leader by acquiring session lock\n", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			log := filepath.Join(t.TempDir(), "log")
			require.NoError(t, os.WriteFile(log, []byte(start+undisturbed+c.more), 0o644))
			r := Report{Primary: "pg1"}
			require.NoError(t, r.read("pg1", log, int64(len(start))))
			require.Len(t, r.Nodes, 1)
			assert.Equal(t, 3, r.Nodes[0].Lines["no action. I am (pg1), the leader with the lock"])
			assert.Equal(t, 3, r.Nodes[0].Renewed)
			assert.Equal(t, 16500*time.Millisecond, r.Nodes[0].Longest)
			var out strings.Builder
			require.NoError(t, r.Write(&out))
			assert.Contains(t, out.String(),
				"pg1 renewed the leader's lock 3 times, missed it 1 times; longest pause 16.5 s")
			if c.lost {
				require.ErrorIs(t, r.Err(), ErrLost)
				assert.Contains(t, out.String(), "LOST  pg1 logged at 2026-12-18 16:00:00,00")
				return
			}
			require.NoError(t, r.Err())
			assert.Contains(t, out.String(), "pg1 was the primary all along")
		})
	}
}

// A restart, demotion or timeline change counts as a loss, even if the node is the primary again at the next check.
func TestReportDetectsPrimaryChange(t *testing.T) {
	good := nodeStatus{State: "running", Role: "master", Timeline: 1, Started: "2026-12-18 15:58:00"}
	require.True(t, good.primary())
	for name, change := range map[string]func(*nodeStatus){
		"stopped":  func(o *nodeStatus) { o.State = "stopped" },
		"follower": func(o *nodeStatus) { o.Role = "replica" },
		"timeline": func(o *nodeStatus) { o.Timeline++ },
		"started":  func(o *nodeStatus) { o.Started = "2026-12-18 16:00:00" },
	} {
		r := Report{Primary: "pg1", now: good}
		assert.Empty(t, r.look(good), name)
		require.NoError(t, r.Err(), name)
		bad := good
		change(&bad)
		assert.NotEmpty(t, r.look(bad), name)
		r.look(good)
		assert.Len(t, r.Wrong, 2, name)
		assert.ErrorIs(t, r.Err(), ErrLost, name)
	}
}
