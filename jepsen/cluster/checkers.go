package cluster

import "holdfast/jepsen"

// Checkers returns the checkers that apply to every run with member reports.
func Checkers() []jepsen.Checker {
	return []jepsen.Checker{
		{Name: "invariants", Check: checkInvariants},
		{Name: "members", Check: checkMembers},
	}
}

// FormationCheckers returns the checkers for a run with a Formation. They need Operation.Cluster.
func FormationCheckers() []jepsen.Checker {
	return []jepsen.Checker{
		{Name: "one-cluster", Check: checkOneCluster},
		{Name: "agent-cluster", Check: checkAgentCluster},
		{Name: "formed", Check: checkFormed},
	}
}
