package jepsen

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The catch-up time of a restarted member starts when it runs Raft with a leader in the quiet period, and ends when it
// has applied all earlier entries.
func TestReturns(t *testing.T) {
	run := func(bend func(*Run)) *Run {
		r := &Run{
			QuietAt: 100, End: 1000, Election: 100,
			Roles: []Role{{"n1", 1, 1, "leader", 2}, {"n3", 1, 1, "follower", 2}, {"n3", 2, 200, "follower", 2}},
			Commits: []Commit{
				{Member: "n3", Life: 1, At: 10, LogIndex: 4}, {Member: "n1", Life: 1, At: 20, LogIndex: 9},
				{Member: "n3", Life: 2, At: 190, LogIndex: 3, Restored: true}, {Member: "n3", Life: 2, At: 210, LogIndex: 8},
				{Member: "n1", Life: 1, At: 300, LogIndex: 10}, {Member: "n3", Life: 2, At: 450, LogIndex: 9},
			},
		}
		bend(r)
		return r
	}
	for _, c := range []struct {
		name string
		bend func(*Run)
		want []Return
		red  bool
	}{
		{"catches up late", func(*Run) {}, []Return{{"n3", 200, 250}}, true},
		{"in time", func(r *Run) { r.Election = 125 }, []Return{{"n3", 200, 250}}, false},
		{"nobody knows what is in time", func(r *Run) { r.Election = 0 }, []Return{{"n3", 200, 250}}, false},
		{"slowly", func(r *Run) { r.Commits[3].At = 300 }, []Return{{"n3", 200, 250}}, true},
		{"slowly, with short requests", func(r *Run) { r.Commits[3].At, r.ShortRequests = 300, true }, []Return{{"n3", 200, 250}}, false},
		{"short requests do not excuse a pause", func(r *Run) { r.ShortRequests = true }, []Return{{"n3", 200, 250}}, true},
		{"never", func(r *Run) { r.Commits = r.Commits[:5] }, []Return{{"n3", 200, 800}}, true},
		{"has all of it from its disk", func(r *Run) { r.Commits[2].LogIndex = 9 }, []Return{{"n3", 200, 0}}, false},
		{"the leader was elected later", func(r *Run) { r.Roles = append(r.Roles, Role{"n1", 1, 400, "leader", 3}) }, []Return{{"n3", 400, 50}}, false},
		{"an election behind it", func(r *Run) { r.Roles = append(r.Roles, Role{"n1", 1, 460, "leader", 3}) }, []Return{{"n3", 200, 250}}, true},
		{"among faults", func(r *Run) { r.QuietAt = 201 }, nil, false},
		{"there was no calm", func(r *Run) { r.QuietAt = 0 }, nil, false},
		{"was destroyed", func(r *Run) { r.Absent = map[string]bool{"n3": true} }, nil, false},
		{"died once more", func(r *Run) { r.Roles = append(r.Roles, Role{"n3", 3, 990, "follower", 2}) }, []Return{{"n3", 990, 10}}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := run(c.bend)
			require.Equal(t, c.want, r.Returns())
			found := checkService(r, Limits{}).Findings
			require.Equal(t, c.red, len(found) > 0, "%v", found)
		})
	}
	require.EqualValues(t, 250*time.Nanosecond, run(func(*Run) {}).Returns()[0].Useless)
}
