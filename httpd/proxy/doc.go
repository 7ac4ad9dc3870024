// Package proxy forwards clients' HTTP requests to members. Client agents use it for nearly all requests, and a
// restarted member uses it until it has caught up. It is unrelated to the commands that a follower forwards to the
// leader over the peer port; see package replica. Calls of the v3 API are proxied by package etcdv3 instead.
//
// Guarantees:
//
//   - A write is executed at most once. It is retried on another member only if the previous member rejected it or
//     certainly did not receive all of it.
//   - Proxied requests are marked, and a member never proxies a marked request again.
//   - A request that arrived over TLS is sent only to https:// URLs; see Request.Targets.
//   - In-flight requests and idle connections are bounded. After a failed dial, only one waiting request at a time
//     retries that member.
//
// The package does not decide which requests to proxy, and does not interpret the responses.
package proxy
