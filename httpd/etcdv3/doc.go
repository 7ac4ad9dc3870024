// Package etcdv3 serves etcd's v3 API over gRPC: the KV, Watch and Lease services, and the status methods of the Cluster
// and Maintenance services. Responses and errors are those of etcd 3.7; docs/etcd-v3.md lists the differences.
//
// Requests are decoded into the types of go.etcd.io/etcd/api/v3. Responses that contain keys are encoded directly from the
// store's immutable versions while they are sent, so a large response needs little memory.
package etcdv3
