// Package etcdv3 serves etcd's v3 API over gRPC and through its JSON gateway. Responses and errors are those of etcd
// 3.7. docs/getting-started/from-etcd.md lists the main differences, and jepsen/external/etcd37/compare the others.
//
// Each method is a row in methods.go, with its permission, its gateway path and its handler. All transports pass a
// call to the same function, which authorizes it and runs the handler. On a client agent it passes the call to a
// [Proxy] instead.
//
// Requests are decoded into the types of go.etcd.io/etcd/api/v3. Responses that contain keys are encoded directly from
// the store's immutable versions while they are sent, so a large response needs little memory. The gateway converts
// that encoding to JSON as a stream.
//
// After a change to methods.go, update the OpenAPI document:
//
//	go test ./httpd/etcdv3 -run TestOpenAPIMatchesV3Methods -update
package etcdv3
