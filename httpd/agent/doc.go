// Package agent is the client agent, a node that stores no data and proxies requests to members. It shares the
// connections, limits and audit log of package httpd.
//
// The router passes each HTTP request to [Agent.Serve]. The agent serves the few routes listed in routes.go itself, and
// proxies all others with a [net/http.Transport]. Package httpd/etcdv3 passes each v3 call, including those of the JSON
// gateway, to [Agent.ProxyCall], which proxies it over gRPC.
//
// The agent guarantees that:
//
//   - A write is executed at most once. It is sent to another member only if the previous one rejected it or could not
//     be reached. Otherwise the client is told that the outcome is unknown.
//   - A request is served only by a member of the agent's cluster, and is never proxied twice.
//   - A request that arrived over TLS is sent only to https:// URLs.
//   - Large responses and uploads are streamed.
//
// Both paths choose their members with one balancer. It spreads the requests over the healthy members, and ends the
// watches and other streams of a member that is sick or has failed. Clients resume them, as they would after a member's
// restart.
package agent
