// Package client sends the requests of the holdfast command line to the etcd v2
// HTTP API.
//
// It repeats requests only if that is safe. A read may be repeated at the next
// endpoint. A write is repeated only if no connection was made, so that it cannot have
// reached a member. If a write was sent and its response is lost, the error is
// [UnknownOutcomeError], because the write may have succeeded.
//
// This is not a general client library. Programs can use any client for etcd v2.
package client
