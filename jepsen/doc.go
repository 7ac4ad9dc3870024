// Package jepsen records client histories and checks them against the store's guarantees.
//
// It is shared by the simulator and the tests that use real processes, and provides the history
// format, blocking clients, workloads and checkers.
//
// A [History] records the call time, return time and outcome of each client operation. [Client]
// performs operations over HTTP and classifies their outcomes. [RunWorkload] runs the clients of
// one of the [Workloads], and [ReadBack] reads the final state.
//
// A [Run] combines the history with the members' own reports, if available: applied entries
// ([Commit]), role changes ([Role]) and votes ([Vote]). Each of the [Checkers] verifies one
// guarantee and returns a [Result] that lists the violations. [CheckExternal] needs no member
// reports. [CheckV3] checks the operations of package etcdv3. The verdict is ok,
// illegal or timeout; a timeout never counts as success.
//
// An operation is marked as failed only if it definitely had no effect; otherwise its outcome is
// unknown. The committed log, if available, resolves unknown outcomes. Without the log, such an
// operation may take effect at any time after its call, or never. Workloads write unique values, so
// each event identifies its operation. A client's random choices depend only on its seed and
// process number.
//
// The package does not measure throughput or start servers; see jepsen/process. It builds for
// wasip1, where the simulator runs its clients. See docs/simulator.md for how to add a workload or
// a checker.
package jepsen
