// Package client is the HTTP client that the holdfast command line and the test tools share. It supports the etcd v2 API and the
// management APIs, with failover between endpoints.
//
// It repeats requests only if that is safe. A read may be repeated at the next endpoint. A write is repeated only if it cannot have
// been applied. If a write was sent and its response is lost, the error is an [UnknownOutcomeError].
//
// Applications can use any client for etcd v2 instead.
package client
