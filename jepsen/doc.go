// Package jepsen defines the histories, runs and results that all workloads and checkers share.
//
// A [History] records the call time, return time and outcome of each [Operation] of the clients, which an [Env]
// configures. A [Run] combines the history with the members' own reports, if available: applied entries ([Commit]),
// role changes ([Role]) and votes ([Vote]). A [Checker] verifies one guarantee and returns a [Result] that lists the
// violations. The verdict is ok, illegal or timeout; a timeout never counts as success.
//
// Packages etcdv2 and etcdv3 contain the client, workloads, model and checkers of each API. Package cluster checks Raft
// and the membership. Package suite combines the three.
//
// An operation is marked as failed only if it definitely had no effect; otherwise its outcome is
// unknown. The committed log, if available, resolves unknown outcomes. Without the log, such an
// operation may take effect at any time after its call, or never.
//
// These packages do not measure throughput or start servers; see jepsen/process. They build for
// wasip1, where the simulator runs their clients. See docs/internals/simulator.md for how to add a workload or
// a checker.
package jepsen
