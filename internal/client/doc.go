// Package client is the HTTP client shared by the holdfast command and the test tools. It supports the etcd v2 API, the
// JSON gateway of the v3 API and the management APIs, with failover between endpoints.
//
// Requests are retried only when it is safe. A read may be retried on the next endpoint. A write is retried only if it
// cannot have been applied. If a write was sent and its response is lost, the error is an [UnknownOutcomeError].
//
// Applications can use any etcd client instead.
package client
