// Package sim runs a whole Holdfast cluster deterministically from a single seed.
//
// Each member is the production node and HTTP server, compiled to WebAssembly (sim/guest). Another
// instance runs the clients (sim/client). Package sim/engine provides the machines, clocks, network
// and disks. This package runs a plan of package sim/plan: it starts the processes, injects the
// faults and determines the verdict.
//
// docs/guides/simulator.md is the user guide. docs/internals/simulator.md explains how to add a workload,
// a checker, a fault or a mutant.
//
// This package and its subpackages are experimental, and their APIs can change in any release.
//
// # Files
//
// Start at [Run] in run.go. scenario.go sets up a run's machines and clients, world.go holds its state, and verdict.go
// judges it. Most other file names begin with the part that they belong to:
//
//   - nemesis: when a fault is injected and healed, and into which machines.
//   - action: what each kind of fault does.
//   - machine, membership, formation: the hosts, and how their processes start, join and leave the cluster.
//   - users_file: the versions of the users file, and when they reach each machine.
//   - observe: what the members report, and what passes over their connections.
//   - check: the invariants that the simulator verifies itself. The checkers of the clients' history, including the one for
//     linearizability, are in package jepsen.
//   - phase: the steps that follow the faults.
//   - probes: the rare states that runs should reach.
//   - recording: the data for a report.
//
// # Determinism
//
// The same module and Options produce the same run on any machine: the same sequence of host calls
// with the same arguments and results, including clock readings. Report.Hash covers all of them. A
// run can be compared with the Trace of another run to find the first step that differs. A
// Recording observes a run for package sim/report without affecting it.
//
// Real time determines only whether a run or a search-based checker finishes. If it does not, the
// verdict is VerdictTimeout.
//
// # Phases and verdict
//
// A run follows a plan and a schedule of faults. Both are derived from the seed before the run
// starts, or read from a decision log. In phase one, the nemesis injects faults while clients send
// requests. Most faults wait until the cluster is ready for them (see fault.Trigger).
// Phase two is the quiet period: all faults are healed, except for destroyed disks. In liveness
// mode (see Plan.LivenessMode), only a majority is healed at first, and must serve clients while the
// other faults persist.
//
// The checkers of package jepsen then verify the client history and the members' own reports
// (node.Observer). In addition, every process exit must be explained by a fault, and every surviving
// member must recover within Plan.RecoveryLimit. See Verdict. Shorter delays do not fail a run. They
// are reported as Measurements, which package sim/sweep compares with thresholds.
//
// If Options.Before is set, some members start on an earlier version and are upgraded in place
// during phase one (see Plan.Upgrades).
//
// If the plan has spare machines, simulated operators change the cluster's membership (see
// Plan.Spares and sim/operator), and machines are provisioned to match the member table.
//
// # Limitations
//
// The simulator cannot detect data races or preempt between ordinary statements. Guest goroutines
// switch when they block. A patched runtime adds seeded switches wherever they use a lock or an
// atomic, read the clock, sync a file, or wake a higher-priority goroutine. The simulator does not
// exercise a real TCP stack, real fsync, or real CPU costs.
//
// Renames are atomic. Disks are destroyed only if the rest of the cluster can recover. A guest that
// loops without making a host call cannot be interrupted, and is abandoned when the run ends.
// See docs/internals/simulator.md for the full list.
//
// Production code must not import this package.
package sim
