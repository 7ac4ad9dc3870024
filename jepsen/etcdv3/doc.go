// Package etcdv3 provides the workloads and checkers for etcd's v3 API. Package jepsen runs them and stores their
// operations in its history.
//
// [Run] runs one client of a workload over gRPC. It generates requests from the protobuf descriptors, so every field
// occurs wherever its message can. The seed determines which methods and fields are omitted or favored. [Features] and
// [Op.Features] show what a set of runs has left unused.
//
// The first client of each workload also acts as a mirror: like a Kubernetes informer, it lists and watches all keys,
// and lists them again after a compaction.
//
// [Check] needs only the clients' operations. It reconstructs the store at each revision from what the mirrors
// received, and then verifies that a request or a lease expiry explains each revision, and that every response and
// event agrees with the reconstruction. Clients never compact past their mirror, but a restore or an automatic
// compaction can. Operations at the revisions that all mirrors missed are checked only for their order.
package etcdv3
