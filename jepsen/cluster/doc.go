// Package cluster checks the guarantees that do not depend on a client API: the invariants of Raft and the state
// machine, membership changes, catching up after a restart, and cluster formation.
//
// The checkers need the members' own reports in a [jepsen.Run], so they do not apply to real processes. The package has
// no workloads, because the simulator's operator changes the membership.
package cluster
