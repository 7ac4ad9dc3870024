// Package formation decides the IDs and the initial Raft configuration of a new cluster.
//
// The members of a static cluster derive them from their flags, with [StaticMemberID] and [NewIdentity]. Servers with
// --bootstrap or --bootstrap-expect use a [Bootstrapper], which first rules out that a cluster already exists.
//
// The package sends no requests. Package cluster queries the other nodes, and passes the results as a [Survey].
package formation
