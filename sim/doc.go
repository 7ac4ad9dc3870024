// Package sim runs a whole Holdfast cluster deterministically from one seed.
//
// Every member is the production node behind its production HTTP server, compiled to WebAssembly
// (sim/guest). One more instance runs the clients (sim/client). Package sim/engine provides the
// machines, clocks, network and disks. This package adds the scenario: a plan, the faults, and the verdict.
//
// docs/simulator.md is the user guide. It also explains how to add a workload, a checker, a fault
// or a mutant.
//
// # Promise
//
// The same module bytes and the same Options give the same run on any machine: the same host calls
// with the same arguments and results, clock readings included, in the same order. Report.Hash
// covers all of them. A run can be compared with the Trace of another, and the first step that
// differs is reported. A Recording observes a run for package sim/report and does not change it.
//
// Real time decides one thing only: whether a run, or a checker that searches, finishes. If not, the
// verdict is VerdictTimeout.
//
// # Phases and verdict
//
// A run follows a Plan and a schedule of Faults. Both are drawn from the seed before the run
// starts, or read from a decision log. In phase one the nemesis injects the faults while clients
// work. Phase two is the quiet period: all faults are undone, except that destroyed disks stay
// destroyed.
//
// Then the checkers of package jepsen check the history of the clients and what the members
// reported about themselves (replica.Observer). In addition, no process may have ended without a
// reason that the nemesis gave it, a write must have been confirmed in time, and quorum reads must
// have worked through every member that was not destroyed. See Verdict.
//
// With the guest of an earlier version beside the present one, some members start with the earlier
// version and are upgraded in phase one, with their disks (see Plan.Upgrades).
//
// With spare machines the nemesis lets operators change the members of the cluster (see Plan.Spares and
// sim/operator). The machines follow the table of members (see followTable).
//
// # Limits
//
// The simulator cannot show data races or preemption between plain statements. Goroutines of the
// guest switch where they block. A change to their runtime also makes them switch, in an order
// drawn from the seed, where they use a lock or an atomic, read the clock, sync a file, or make a goroutine of higher
// priority ready. Nor does it show the TCP of a real kernel, real fsync, or the cost of computing.
//
// A rename is atomic. Disks are destroyed only as long as the rest of the cluster can recover. A guest that
// computes without a host call cannot be interrupted; the run then ends without it.
// docs/simulator.md has the whole list.
//
// Production code must not import this package.
package sim
