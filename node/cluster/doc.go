// Package cluster starts a member of a cluster, as etcd's bootstrap code does.
//
// [Start] decides from the data directory and the options whether the member is
// new or restarts. It determines the ids of the member and of the cluster,
// starts the replica, and publishes the member's name and client URLs through
// the log.
//
// A member of a static cluster that has lost its log cannot start. Under its old
// id it could vote a second time in a term, and committed data could be lost.
//
// # Terms
//
//	member   a process and its data directory
//	peer     another member
//	server   a member in raft's configuration
//	replica  the part of a member that runs raft, in package node/replica
//
// HTTP and the command line flags are in packages above this one.
package cluster
