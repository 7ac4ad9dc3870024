package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
)

// The catch-up time of a restarted member starts when it runs Raft with a leader in the quiet period, and ends when it
// has applied all earlier entries.
func TestCatchUpTimeIsMeasuredAfterRestart(t *testing.T) {
	run := func(bend func(*jepsen.Run)) *jepsen.Run {
		r := &jepsen.Run{
			QuietAt: 100, End: 1000, Election: 100,
			Roles: []jepsen.Role{
				{Member: "n1", Life: 1, At: 1, State: "leader", Term: 2},
				{Member: "n3", Life: 1, At: 1, State: "follower", Term: 2},
				{Member: "n3", Life: 2, At: 200, State: "follower", Term: 2},
			},
			Commits: []jepsen.Commit{
				{Member: "n3", Life: 1, At: 10, LogIndex: 4},
				{Member: "n1", Life: 1, At: 20, LogIndex: 9},
				{Member: "n3", Life: 2, At: 190, LogIndex: 3, Restored: true},
				{Member: "n3", Life: 2, At: 210, LogIndex: 8},
				{Member: "n1", Life: 1, At: 300, LogIndex: 10},
				{Member: "n3", Life: 2, At: 450, LogIndex: 9},
			},
		}
		bend(r)
		return r
	}
	for _, c := range []struct {
		name string
		bend func(*jepsen.Run)
		want []Restart
		red  bool
	}{
		{name: "catches up late", bend: func(*jepsen.Run) {}, want: []Restart{{Member: "n3", At: 200, CatchUpTime: 250}}, red: true},
		{name: "in time", bend: func(r *jepsen.Run) { r.Election = 125 }, want: []Restart{{Member: "n3", At: 200, CatchUpTime: 250}}},
		{
			name: "no deadline is known",
			bend: func(r *jepsen.Run) { r.Election = 0 },
			want: []Restart{{Member: "n3", At: 200, CatchUpTime: 250}},
		},
		{
			name: "slowly",
			bend: func(r *jepsen.Run) { r.Commits[3].At = 300 },
			want: []Restart{{Member: "n3", At: 200, CatchUpTime: 250}},
			red:  true,
		},
		{name: "slowly, with short requests", bend: func(r *jepsen.Run) {
			r.Commits[3].At = 300
			r.ShortRequests = true
		}, want: []Restart{{Member: "n3", At: 200, CatchUpTime: 250}}},
		{
			name: "short requests do not excuse a pause",
			bend: func(r *jepsen.Run) { r.ShortRequests = true },
			want: []Restart{{Member: "n3", At: 200, CatchUpTime: 250}},
			red:  true,
		},
		{
			name: "never",
			bend: func(r *jepsen.Run) { r.Commits = r.Commits[:5] },
			want: []Restart{{Member: "n3", At: 200, CatchUpTime: 800}},
			red:  true,
		},
		{
			name: "recovers everything from disk",
			bend: func(r *jepsen.Run) { r.Commits[2].LogIndex = 9 },
			want: []Restart{{Member: "n3", At: 200, CatchUpTime: 0}},
		},
		{name: "the leader was elected later", bend: func(r *jepsen.Run) {
			r.Roles = append(r.Roles, jepsen.Role{Member: "n1", Life: 1, At: 400, State: "leader", Term: 3})
		}, want: []Restart{{Member: "n3", At: 400, CatchUpTime: 50}}},
		{name: "election after the restart", bend: func(r *jepsen.Run) {
			r.Roles = append(r.Roles, jepsen.Role{Member: "n1", Life: 1, At: 460, State: "leader", Term: 3})
		}, want: []Restart{{Member: "n3", At: 200, CatchUpTime: 250}}, red: true},
		{name: "among faults", bend: func(r *jepsen.Run) { r.QuietAt = 201 }, want: nil},
		{name: "no quiet period", bend: func(r *jepsen.Run) { r.QuietAt = 0 }, want: nil},
		{name: "was destroyed", bend: func(r *jepsen.Run) { r.Absent = map[string]bool{"n3": true} }, want: nil},
		{name: "crashed again", bend: func(r *jepsen.Run) {
			r.Roles = append(r.Roles, jepsen.Role{Member: "n3", Life: 3, At: 990, State: "follower", Term: 2})
		}, want: []Restart{{Member: "n3", At: 990, CatchUpTime: 10}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := run(c.bend)
			require.Equal(t, c.want, Restarts(r))
			var collector jepsen.Collector
			CheckCatchUp(r, &collector)
			found := collector.Result().Findings
			require.Equal(t, c.red, len(found) > 0, "%v", found)
		})
	}
	require.EqualValues(t, 250*time.Nanosecond, Restarts(run(func(*jepsen.Run) {}))[0].CatchUpTime)
}
