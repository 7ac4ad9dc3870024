// Package httpd is a node's HTTP server. It manages connections and their limits, and has the router that authorizes
// and audits every HTTP/1 request or, on a client agent, passes it to an [Agent]. It has no API of its own. gRPC calls
// have no routes, even over HTTP/1.1 (see [Exchange]): package httpd/etcdv3 dispatches them, with the same authorization
// in package node and the limits and audit log of a [CallConn].
//
// Each API is a subpackage that returns an [API]: a table of routes whose handlers parse a request, call package node
// and encode the result. Package httpd/daemon mounts them. To add an API, write such a package, add it to daemon.Mount,
// and describe its routes in httpd/openapi/openapi.yaml. A handler needs no code to be admitted, unless it searches many
// keys ([Request.AwaitScan]) or builds a large response ([Request.AdmitResponse]).
//
// The server guarantees that:
//
//   - Requests are parsed by the rules of net/http, which etcd uses, although the server is fasthttp.
//   - No client can make the process grow without bound (see limits.go) or crash it. A panic closes only one connection.
//   - A [Feed], such as a watch, sends its headers immediately, and ends as soon as its client disconnects. Afterward the
//     connection can serve further requests.
//   - Shutdown lets requests finish. It ends watches with a complete response, after which clients can resume elsewhere.
package httpd
