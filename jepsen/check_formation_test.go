package jepsen

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// formedRun has two servers and a client agent that serve cluster a, and a neighbor with cluster b.
func formedRun() *Run {
	r := &Run{Whole: true, End: 200, Absent: map[string]bool{}, Formation: &Formation{Expect: 2, Due: 100, Nodes: []NodeLife{
		{Name: "m1", Cluster: "a", Votes: true}, {Name: "m2", Cluster: "a", Votes: true}, {Name: "m3", Agent: true},
		{Name: "m4", Meant: "neighbor", Cluster: "b", Votes: true},
	}}}
	for i, name := range []string{"m1", "m2", "m3"} {
		at := int64(10 * (i + 1))
		r.History = append(r.History,
			Operation{Op: Write, Key: "/k", Outcome: OK, Member: name, Cluster: "a", Call: at, Return: at + 1},
			Operation{Op: List, Key: "/", Outcome: OK, Member: name, Cluster: "a", Call: 100 + at, Return: 101 + at})
	}
	return r
}

func TestFormationCheckers(t *testing.T) {
	for _, row := range []struct {
		name          string
		change        func(r *Run, nodes []NodeLife)
		checker, says string
	}{
		{"healthy", func(*Run, []NodeLife) {}, "", ""},
		{"writes in two clusters", func(r *Run, _ []NodeLife) { r.History[2].Cluster = "c" }, "one-cluster", "cluster c served"},
		{"reads in a second cluster", func(r *Run, _ []NodeLife) { r.History[3].Cluster = "c" }, "one-cluster", "cluster c served"},
		{"write before the expected servers", func(_ *Run, n []NodeLife) { n[1].From = 15 }, "one-cluster", "only 1 of 2"},
		{"absorbed neighbor", func(_ *Run, n []NodeLife) { n[3].Cluster = "a" }, "one-cluster", "different clusters"},
		{"agent uses the neighbor", func(r *Run, _ []NodeLife) { r.History[4].Cluster = "b" }, "agent-cluster", "cluster b served"},
		{"learner", func(_ *Run, n []NodeLife) { n[1].Votes = false }, "formed", "m2 is not a voter"},
		{"lost learner", func(r *Run, n []NodeLife) { n[1].Votes, r.Absent["m2"] = false, true }, "", ""},
		{"silent second cluster", func(_ *Run, n []NodeLife) { n[1].Cluster = "c" }, "formed", "in cluster c"},
		{"exited", func(_ *Run, n []NodeLife) { n[0].To = 150 }, "formed", "m1 exited"},
		{"stuck agent", func(r *Run, _ []NodeLife) { r.History[5].Outcome = Fail }, "formed", "m3 served no quorum read"},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := formedRun()
			row.change(r, r.Formation.Nodes)
			for _, c := range FormationCheckers() {
				res := c.Check(r, Limits{})
				if c.Name != row.checker {
					assert.Empty(t, res.Findings, c.Name)
					continue
				}
				require.NotEmpty(t, res.Findings)
				assert.Contains(t, res.Findings[0].Detail, row.says)
			}
		})
	}
}
