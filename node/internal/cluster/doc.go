// Package cluster starts a node, and implements how it joins, leaves and recovers a cluster. APIs use it through
// package node. The data directory is managed by package datadir, and package formation decides how a new cluster is
// created.
//
// [StartManager] starts a node in one of three modes. A [Static] member gets its peers from a list, as in etcd. A
// [Server] is idle until it creates a cluster or a member admits it, as in Consul. A [Client] agent only tracks the
// servers. Nodes are discovered through gossip and verified with RPCs on the peer port.
//
// A [Member] runs a replica, and publishes its name and client URLs through the log. A member that has lost its log
// cannot start under its old ID, because it could vote twice in one term and lose committed data. [Recovery] creates a
// single-member cluster from a stopped member, and [RestoredMember] creates the members of a cluster from a snapshot.
//
// What a start does is one pure function of the flags, the disk and the peers' responses: see plan.go. split.go stops a
// member that meets the cluster that has taken its place, and copy.go stops a copy of a running member.
//
// The [Manager] is the entry point. Its methods are in one file per operation: bootstrap.go, enter.go, join.go and
// idle.go on the joining side, admit.go on the member's side, and leave.go. Every dial goes through resolver.go, which
// falls back to the last known address of a host name.
//
// # Terms
//
//	node          a running process
//	member        a node in the raft configuration: a voter or a learner
//	standalone    a member that created an empty cluster alone, and has never had another member, a restore or a recovery
//	idle server   a node that is waiting to become a member
//	client agent  a node that stores nothing, and proxies requests
//	replica       the part of a member that runs raft: see package node/internal/replica
package cluster
