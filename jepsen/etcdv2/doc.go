// Package etcdv2 tests etcd's v2 API and the management endpoints for snapshots, backups, users and roles.
//
// File names begin with the part that they belong to:
//
//   - client: [Client] performs operations over HTTP and classifies their outcomes.
//   - workload: each of the [Workloads] generates operations in a [Session].
//   - model: the expected behavior of the store, independent of the kernel's implementation.
//   - check: each of the [Checkers] verifies one guarantee.
//
// Workloads write unique values, so each event identifies its operation. A client's random choices depend only on its
// seed and process number.
package etcdv2
