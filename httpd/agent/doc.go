// Package agent is the HTTP side of the client agent, a node that stores no data and proxies requests to members. It
// shares the connections, limits and audit log of package httpd, and reaches members with a [net/http.Transport]. v3
// calls are proxied over gRPC by package httpd/etcdv3 instead.
//
// The agent guarantees that:
//
//   - A write is executed at most once. It is sent to another member only if the previous one rejected it or could not
//     be reached. Otherwise the client is told that the outcome is unknown.
//   - A request is served only by a member of the agent's cluster, and is never proxied twice.
//   - A request that arrived over TLS is sent only to https:// URLs.
//   - Large responses and uploads are streamed.
//
// A watch ends when its member fails. The client resumes it with waitIndex, as it would after a member's restart.
package agent
