// Package proxy sends HTTP requests of clients to other members of a cluster. A member that has just
// started uses it to answer its clients until it has caught up. It has nothing to do with the writes
// that a follower forwards to the leader over the peer port: see package replica.
//
// Guarantees:
//
//   - A write is executed at most once. It is sent to another member only if the
//     previous one certainly has not received all of it, or has refused it.
//   - A proxied request is marked, and no member proxies a marked request again.
//     A member that cannot answer it refuses it.
//   - A request that arrived over TLS is sent only to https:// URLs: see Request.Targets.
//   - The number of inflight requests and of idle connections is limited. After a
//     refusal only one waiting request at a time tries that member again.
//
// The package does not decide which requests are proxied, and does not interpret the responses.
package proxy
