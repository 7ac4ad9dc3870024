// Package examples holds the programs of docs/guides/engine.md:
//
//   - register is a replicated key-value store with a simulation test, and two bugs that can be switched on.
//   - divergence is a counter on unmodified hashicorp/raft, in which the simulation finds a real bug.
//   - etcd is a test of unmodified etcd, in a module of its own.
package examples
