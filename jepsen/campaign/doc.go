// Package campaign runs the workloads and checkers of package jepsen against real processes while nemeses inject
// faults.
//
// [Run] starts a cluster, runs the workloads and the nemeses for the configured time, waits for the cluster to recover,
// reads everything back, and checks the history with [suite.CheckExternal]. A run also fails if a node exits
// unexpectedly, the members' hashes differ, a checker is undecided, or no operation succeeded.
//
// Each node has its own network namespace. The namespaces are anonymous and the nodes receive SIGKILL when the runner
// exits, so only files remain even if the runner is killed. Without root privileges, nodes use loopback ports and the
// network nemeses are omitted.
//
// A production run (see Config.Production) replaces the workloads with real applications and a simple check for lost
// writes, and measures the pauses that each fault causes. If its runner is killed, its cgroups and mounts remain.
//
// [CompareStalls] is for tests with real applications. It stalls one member of Holdfast and of etcd, and compares how
// often the application loses its leadership.
//
// The seed determines the choices of clients and nemeses, but not their timing, so a run is not reproducible.
//
// To add a nemesis, write its function in a new file and list it in nemesis.go. The package requires Linux.
package campaign
