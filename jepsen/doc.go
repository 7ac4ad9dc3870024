// Package jepsen defines the histories, runs and results that all workloads and checkers share.
//
// A [History] records the call time, return time and outcome of each [Operation] of the clients, which an [Env]
// configures. A [Run] combines the history with the members' own reports, if available: applied entries ([Commit]),
// role changes ([Role]) and votes ([Vote]). A [Checker] verifies one guarantee and returns a [Result] that lists the
// violations. The verdict is ok, illegal or timeout; a timeout never counts as success.
//
// An operation is marked as failed only if it definitely had no effect; otherwise its outcome is
// unknown. The committed log, if available, resolves unknown outcomes. Without the log, such an
// operation may take effect at any time after its call, or never.
//
// # Folders
//
// These packages check histories. They start no servers, and build for wasip1, where the simulator runs their clients:
//
//   - etcdv2 and etcdv3: the client, workloads, model and checkers of each API. In both, check_linearizable.go checks
//     linearizability with Porcupine.
//   - cluster: the checkers for Raft and the membership.
//   - suite: all three together, as the simulator and package campaign use them.
//   - anomaly: the description of a violation.
//
// These packages test real processes, which package process starts:
//
//   - campaign: the workloads under random faults, for holdfast-jepsen.
//   - script: fixed procedures, such as recoveries.
//   - hostile: abusive clients.
//   - conform: the v2 API, compared with etcd's responses.
//   - patroni and external: other projects' software and test suites, including those of etcd and Kubernetes.
//   - bench: the benchmarks, for holdfast-bench.
//
// See docs/internals/simulator.md for how to add a workload or a checker.
package jepsen
