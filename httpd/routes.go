package httpd

import (
	"bytes"
	"html"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/antfly"
	"holdfast/httpd/consul"
	"holdfast/httpd/credentials"
	"holdfast/httpd/proxy"
	"holdfast/httpd/redis"
	"holdfast/transport"
)

// permission is what a route requires while authentication is on.
type permission uint8

const (
	// undeclared is the zero value. It always denies.
	undeclared permission = iota
	// public routes are open to everyone.
	public
	// perKey routes check the key in the path themselves, against the state that serves the request.
	perKey
	// anyUser requires valid credentials.
	anyUser
	// rootOnly requires the root role.
	rootOnly
)

// nodeKinds is a set of the kinds of node that have no replica.
type nodeKinds uint8

const (
	startingNode nodeKinds = 1 << iota
	idleServer
	clientAgent
	allNodes = startingNode | idleServer | clientAgent
)

// route is one entry of a port's route table.
type route struct {
	path    string
	subtree bool // the route also serves the paths below path
	// read is required for GET and HEAD, write for all other methods.
	read, write permission
	serve       handler
	// local lists the nodes other than members that serve the route. Otherwise a client agent forwards the request to a
	// server, and other nodes respond with 503.
	local nodeKinds
	// forwarded makes a member that is catching up forward rootOnly requests to another member.
	forwarded bool
}

// handler serves a request. On the ops port x is nil.
type handler func(s *Server, ctx *fasthttp.RequestCtx, x *requestState)

// clientRoutes are the routes of the client port, the most used first.
func clientRoutes() []route {
	routes := []route{
		{path: keysPrefix, subtree: true, read: perKey, write: perKey, serve: (*Server).serveKeys},
		{path: membersPrefix, subtree: true, read: public, write: rootOnly, serve: (*Server).serveMembers, forwarded: true},
		{path: "/v2/machines", read: public, write: public, serve: (*Server).serveMachines},
		{path: "/v2/stats/store", read: public, write: public, serve: serveStats((*Server).storeStats)},
		{path: "/v2/stats/self", read: public, write: public, serve: serveStats((*Server).selfStats)},
		{path: "/v2/stats/leader", read: public, write: public, serve: serveStats((*Server).leaderStats)},
		{path: authPrefix + "/enable", read: public, write: rootOnly, serve: (*Server).serveAuthSwitch, forwarded: true},
		{path: authPrefix + "/users", subtree: true, read: rootOnly, write: rootOnly, serve: (*Server).serveUsers, forwarded: true},
		{path: authPrefix + "/roles", subtree: true, read: rootOnly, write: rootOnly, serve: (*Server).serveRoles, forwarded: true},
		{path: authPrefix + "/tokens", subtree: true, read: rootOnly, write: rootOnly, serve: (*Server).serveTokens, forwarded: true},
		{path: quotaPath, read: anyUser, write: rootOnly, serve: (*Server).serveQuota, forwarded: true},
		{path: usagePrefix, subtree: true, read: rootOnly, write: rootOnly, serve: (*Server).serveUsage, forwarded: true},
		{path: "/version", read: public, write: public, serve: (*Server).serveVersion},
		{path: "/health", read: public, write: public, serve: (*Server).serveHealth},
		{path: snapshotPath, read: rootOnly, write: rootOnly, serve: (*Server).serveSnapshot, forwarded: true},
		{path: consul.AgentPrefix, subtree: true, read: rootOnly, write: rootOnly, serve: (*Server).serveConsul, local: idleServer | clientAgent},
		{path: consul.StatusPrefix, subtree: true, read: public, write: public, serve: (*Server).serveConsul, local: idleServer},
		{path: consul.OperatorPrefix, subtree: true, read: rootOnly, write: rootOnly, serve: (*Server).serveConsul},
	}
	for _, prefix := range antfly.Prefixes {
		routes = append(routes,
			route{path: prefix + "/status", read: anyUser, write: anyUser, serve: (*Server).serveStatus, local: allNodes},
			route{path: prefix, subtree: true, read: rootOnly, write: rootOnly, serve: (*Server).serveAntfly})
	}
	for _, path := range slices.Concat(redis.StatusPaths, redis.ReadPaths) {
		routes = append(routes, route{
			path: path, subtree: slices.Contains(redis.StatusPaths, path), read: rootOnly, write: rootOnly, serve: (*Server).serveBootstrap, local: idleServer,
		})
	}
	return routes
}

// metricsRoute is on the ops port, and optionally on the client port.
var metricsRoute = route{path: "/metrics", read: public, write: public, serve: (*Server).serveMetrics, local: allNodes}

// opsRoutes are the routes of the ops port, which serves only public reads.
func opsRoutes() []route {
	return []route{
		{path: "/healthz", read: public, serve: (*Server).serveHealthz},
		{path: "/livez", read: public, serve: (*Server).serveHealthz}, // this and /health are at etcd's --listen-metrics-urls
		{path: "/health", read: public, serve: (*Server).serveOpsHealth},
		{path: "/readyz", read: public, serve: (*Server).serveReadyz},
		metricsRoute,
		{path: "/debug/kernel", read: public, serve: (*Server).serveKernel},
	}
}

// findRoute returns the route of a path, or nil.
func findRoute(routes []route, path []byte) *route {
	for i := range routes {
		if r := &routes[i]; string(path) == r.path || r.subtree && isUnder(path, r.path) {
			return r
		}
	}
	return nil
}

// need returns the permission that a request needs for this route.
func (r *route) need(h *fasthttp.RequestHeader) permission {
	if h.IsGet() || h.IsHead() {
		return r.read
	}
	return r.write
}

// routeResult is the result of routeRequest.
type routeResult uint8

const (
	uriInvalid    routeResult = iota
	uriTooLong                // longer than MaxURIBytes
	uriAsterisk               // "*", which fasthttp accepts for OPTIONS only
	isOptions                 // OPTIONS of any path
	hostRejected              // see BrowserPolicy.Hosts
	forgedWrite               // see BrowserPolicy.Origins
	foreignSender             // forwarded by a node whose requests this one does not serve
	pathNotClean              // the client is redirected to the clean path
	routed                    // x.route is the route, or nil if the path has none
)

// routeRequest parses the head of a request into x and finds its route. Every request on the client port passes
// through it in every node state. A request that follows a watch may pass twice: see Server.nextWatch.
func (s *Server) routeRequest(h *fasthttp.RequestHeader, c net.Conn, x *requestState) routeResult {
	x.replica, x.certified, x.path = s.Replica(), s.certifiedUser(c), x.path[:0]
	uri := h.RequestURI()
	if len(uri) > MaxURIBytes {
		return uriTooLong
	}
	if string(uri) == "*" {
		return uriAsterisk
	}
	escaped, query, ok := splitURI(uri)
	if !ok {
		return uriInvalid
	}
	x.path, x.query = appendUnescaped(x.path, escaped, false), query
	switch {
	case !s.browsers.acceptsHost(h) && !transport.IsTLS(acceptedConn(c)):
		return hostRejected
	case h.IsOptions():
		return isOptions
	case s.browsers.isForgedWrite(h):
		return forgedWrite
	}
	if x.cause = s.checkSender(h, x); x.cause != nil {
		return foreignSender
	}
	if !isClean(x.path) && !h.IsConnect() {
		return pathNotClean
	}
	x.route = findRoute(s.clientRoutes, x.path)
	return routed
}

const hostRejectedText = "the Host header was rejected to prevent DNS rebinding; add the host name to --host-whitelist"

// handle serves one request on the client port.
func (s *Server) handle(ctx *fasthttp.RequestCtx) {
	if isUpload(&ctx.Request.Header) {
		// The body has not been read. Unless the handler hijacks the connection, it must be closed.
		ctx.SetConnectionClose()
	}
	began := time.Since(s.started) // cheaper than time.Now, which also reads the wall clock
	x := requestStates.Get().(*requestState)
	defer x.release()
	x.client = clientOf(ctx)
	result := s.routeRequest(&ctx.Request.Header, ctx.Conn(), x)
	switch result { // etcd responds to these below its handlers, without the headers that they set
	case uriTooLong:
		plainError(ctx, fasthttp.StatusRequestURITooLong, "414 URI too long; shorten the key or the query")
		ctx.SetConnectionClose()
		return
	case uriInvalid:
		malformed(ctx)
		return
	case uriAsterisk:
		return
	}
	s.setCORS(ctx)
	switch result {
	case routed:
		s.dispatch(ctx, x)
		s.observeLatency(ctx, x, time.Since(s.started)-began)
	case isOptions: // etcd responds with 200 to every path
	case hostRejected:
		x.denied = true
		plainError(ctx, fasthttp.StatusMisdirectedRequest, hostRejectedText)
	case forgedWrite:
		x.denied = true
		plainError(ctx, fasthttp.StatusForbidden, "cross-origin request denied; to allow this web page, add its origin to --cors")
	case foreignSender:
		proxy.Refuse(ctx, x.cause.Error())
	case pathNotClean:
		redirect(ctx, location(cleanPath(string(x.path)), x.query))
	}
	s.auditRequest(ctx, x)
}

// dispatch authorizes and serves a request, or forwards it to a member that does both.
func (s *Server) dispatch(ctx *fasthttp.RequestCtx, x *requestState) {
	if x.replica == nil && (x.route == nil || x.route.local&s.kind() == 0) {
		s.serveWithoutReplica(ctx, x)
		return
	}
	if x.route == nil {
		noRoute(ctx, string(x.path))
		return
	}
	h := &ctx.Request.Header
	need := x.route.need(h)
	if need == public || need == perKey {
		x.route.serve(s, ctx, x)
		return
	}
	if !isUnder(x.path, "/v2") && !bytes.Equal(ctx.Path(), x.path) { // the other APIs use fasthttp's parser, which drops a "#"
		malformed(ctx)
		return
	}
	if x.route.forwarded && s.mustProxy() && !s.needsThisMember(ctx, x) && s.proxy(ctx, x, h.RequestURI()) {
		return
	}
	if d := s.authorize(ctx, x, need); d != allowed {
		s.deny(ctx, x, d)
		return
	}
	x.route.serve(s, ctx, x)
	if !h.IsGet() && !h.IsHead() || x.forwarded { // writes are checked again when they are applied
		return
	}
	if d := s.reauthorize(ctx, x, need); d != allowed {
		ctx.Response.Reset()
		s.setCORS(ctx)
		s.deny(ctx, x, d)
	}
}

// noRoute responds to a path without a route. Where a real API has the path, a 404 would look like an empty result.
func noRoute(ctx *fasthttp.RequestCtx, path string) {
	switch {
	case consul.IsPath(path):
		consul.NotImplemented(ctx)
	case strings.HasPrefix(path, "/v3/") || strings.HasPrefix(path, "/v3beta/") || strings.HasPrefix(path, "/v3alpha/"):
		plainError(ctx, fasthttp.StatusNotImplemented, "Holdfast does not implement etcd's v3 API; configure the client for the v2 API (/v2/keys)")
	default:
		notFound(ctx)
	}
}

// needsThisMember reports whether a management request cannot be forwarded to another member.
func (s *Server) needsThisMember(ctx *fasthttp.RequestCtx, x *requestState) bool {
	return x.route.path == snapshotPath && (!ctx.IsGet() || ctx.QueryArgs().Has("stale")) ||
		credentials.IsOwner(s.ownerFile, authorizationOf(&ctx.Request.Header, x))
}

// isUnder reports whether path is prefix or below it.
func isUnder(path []byte, prefix string) bool {
	return bytes.HasPrefix(path, []byte(prefix)) && (len(path) == len(prefix) || path[len(prefix)] == '/')
}

// redirect answers as net/http's Redirect does.
func redirect(ctx *fasthttp.RequestCtx, to string) {
	ctx.SetStatusCode(fasthttp.StatusMovedPermanently)
	ctx.Response.Header.Set("Location", to)
	if ctx.IsGet() || ctx.IsHead() {
		ctx.Response.Header.SetContentType(typeHTML)
	}
	if ctx.IsGet() {
		ctx.Response.SetBodyString(`<a href="` + html.EscapeString(to) + `">Moved Permanently</a>.` + "\n\n")
	}
}
