package cluster

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
)

// formedRun has two servers and a client agent that serve cluster a, and a neighbor with cluster b.
func formedRun() *jepsen.Run {
	r := &jepsen.Run{
		Complete: true,
		End:      200,
		Formation: &jepsen.Formation{Expect: 2, Due: 100, Nodes: []jepsen.NodeLife{
			{Name: "m1", Cluster: "a", Votes: true}, {Name: "m2", Cluster: "a", Votes: true}, {Name: "m3", Agent: true},
			{Name: "m4", IntendedCluster: "neighbor", Cluster: "b", Votes: true},
		}},
	}
	for i, name := range []string{"m1", "m2", "m3"} {
		at := int64(10 * (i + 1))
		r.History = append(r.History,
			jepsen.Operation{
				Op:       jepsen.Write,
				Key:      "/k",
				Outcome:  jepsen.OK,
				Member:   name,
				Call:     at,
				Return:   at + 1,
				Response: jepsen.Response{Cluster: "a"},
			},
			jepsen.Operation{
				Op:       jepsen.List,
				Key:      "/",
				Outcome:  jepsen.OK,
				Member:   name,
				Call:     100 + at,
				Return:   101 + at,
				Response: jepsen.Response{Cluster: "a"},
			})
	}
	return r
}

func TestFormationCheckersDetectViolations(t *testing.T) {
	for _, row := range []struct {
		name          string
		change        func(r *jepsen.Run, nodes []jepsen.NodeLife)
		checker, says string
	}{
		{name: "healthy", change: func(*jepsen.Run, []jepsen.NodeLife) {}},
		{
			name:    "writes in two clusters",
			change:  func(r *jepsen.Run, _ []jepsen.NodeLife) { r.History[2].Cluster = "c" },
			checker: "one-cluster",
			says:    "cluster c served",
		},
		{
			name:    "reads in a second cluster",
			change:  func(r *jepsen.Run, _ []jepsen.NodeLife) { r.History[3].Cluster = "c" },
			checker: "one-cluster",
			says:    "cluster c served",
		},
		{
			name:    "write before the expected servers",
			change:  func(_ *jepsen.Run, n []jepsen.NodeLife) { n[1].From = 15 },
			checker: "one-cluster",
			says:    "only 1 of 2",
		},
		{
			name:    "absorbed neighbor",
			change:  func(_ *jepsen.Run, n []jepsen.NodeLife) { n[3].Cluster = "a" },
			checker: "one-cluster",
			says:    "different clusters",
		},
		{
			name:    "agent uses the neighbor",
			change:  func(r *jepsen.Run, _ []jepsen.NodeLife) { r.History[4].Cluster = "b" },
			checker: "agent-cluster",
			says:    "cluster b served",
		},
		{
			name:    "learner",
			change:  func(_ *jepsen.Run, n []jepsen.NodeLife) { n[1].Votes = false },
			checker: "formed",
			says:    "m2 is not a voter",
		},
		{name: "lost learner", change: func(r *jepsen.Run, n []jepsen.NodeLife) {
			n[1].Votes = false
			r.Formation.Lost = map[string]bool{"m2": true}
		}},
		{
			name:    "silent second cluster",
			change:  func(_ *jepsen.Run, n []jepsen.NodeLife) { n[1].Cluster = "c" },
			checker: "formed",
			says:    "in cluster c",
		},
		{name: "exited", change: func(_ *jepsen.Run, n []jepsen.NodeLife) { n[0].To = 150 }, checker: "formed", says: "m1 exited"},
		{
			name:    "stuck agent",
			change:  func(r *jepsen.Run, _ []jepsen.NodeLife) { r.History[5].Outcome = jepsen.Fail },
			checker: "formed",
			says:    "m3 served no quorum read",
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := formedRun()
			row.change(r, r.Formation.Nodes)
			for _, c := range FormationCheckers() {
				res := c.Check(r, jepsen.Limits{})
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
