// Package httpd is the HTTP server of a member. The client port serves the etcd v2 API and Consul's
// snapshots. The ops port serves health checks and metrics for operators. docs/http-api.md lists
// every endpoint, every limit and every difference from etcd 3.4.
//
// Guarantees:
//
//   - On the v2 paths the status, headers and body of each response are those of
//     etcd 3.4, except for the differences that docs/http-api.md lists. Requests are
//     parsed by the rules of net/url, and responses are encoded by those of
//     encoding/json, without using either on the hot path.
//   - No client can make the process grow without limit (limits.go) or crash it:
//     after a panic only one connection is closed.
//   - The headers of a watch are sent at once. When its client hangs up, the watch
//     ends at once. Its connection serves further requests afterwards.
//   - Shutdown lets requests finish. It ends watches with a complete, empty
//     response, after which clients can resume.
//
// In every node state, each request on the client port passes through Server.handle, which routes, authorizes and
// audits it (routes.go, authorize.go).
//
// Everything that the package keeps is about its own connections, limits and counters. It decides
// nothing about the store (package kernel) or the cluster (package replica).
package httpd
