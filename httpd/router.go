package httpd

import (
	"bytes"
	"fmt"
	"html"
	"time"

	"holdfast/node"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// findRoute returns the route of a path, or nil.
func findRoute(routes []Route, path []byte) *Route {
	for i := range routes {
		r := &routes[i]
		if string(path) == r.Path || (r.Subtree && isUnder(path, r.Path)) {
			return r
		}
	}
	return nil
}

// routeOf returns the route of a request that has not been routed, or nil.
func (s *Server) routeOf(h *fasthttp.RequestHeader) *Route {
	escaped, _, ok := splitURI(h.RequestURI())
	if !ok {
		return nil
	}
	const plusIsSpace = false
	return findRoute(s.clientRoutes, []byte(cleanPath(string(AppendUnescaped(nil, escaped, plusIsSpace)))))
}

// fail sends an error for a request that may not have been routed. It uses the format of the API that the path belongs to.
func (s *Server) fail(ctx *fasthttp.RequestCtx, status int, message string) {
	if route := s.routeOf(&ctx.Request.Header); route != nil && route.Error != nil {
		route.Error(ctx, status, message)
	} else {
		Error(ctx, status, message)
	}
}

type routeResult uint8

const (
	uriInvalid   routeResult = iota
	uriTooLong               // longer than MaxURIBytes
	uriAsterisk              // "*", which fasthttp accepts for OPTIONS only
	isOptions                // OPTIONS of any path
	hostRejected             // see BrowserPolicy.Hosts
	forgedWrite              // see BrowserPolicy.Origins
	foreignAgent             // see Request.checkAgent
	pathNotClean             // the client is redirected to the clean path
	notServed                // see Config.HTTPOnlyPaths
	grpcCall                 // see API.GRPCOverHTTP1
	routed                   // r.Route is the route, or nil if the path has none
)

// route parses the head of a request and finds its route. Every request on the client port passes through it in every
// node state.
func (s *Server) route(r *Request) routeResult {
	h := r.Header
	if s.certificateUsers {
		r.certified = transport.PeerName(acceptedConn(r.conn))
	}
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
	const plusIsSpace = false
	r.Path = AppendUnescaped(r.Path, escaped, plusIsSpace)
	r.Query = query
	switch {
	case !s.browsers.acceptsHost(h) && !r.overTLS():
		return hostRejected
	case h.IsOptions():
		return isOptions
	case s.browsers.isForgedWrite(h):
		return forgedWrite
	}
	if r.fromAgent() {
		r.rejection = r.checkAgent()
		if r.rejection != nil {
			return foreignAgent
		}
	}
	if !isClean(r.Path) && !h.IsConnect() {
		return pathNotClean
	}
	route := findRoute(s.clientRoutes, r.Path)
	if isHTTPOnly(r.conn) && (route == nil || !route.hasPrefix(s.httpOnlyPaths)) {
		return notServed
	}
	if route == nil && s.isGRPCCall(h) {
		return grpcCall
	}
	r.Route = route
	return routed
}

const hostRejectedText = "the Host header was rejected to prevent DNS rebinding; add the host name to --host-whitelist"

const noTrailersText = "gRPC needs trailers, which HTTP/1.0 lacks; configure the proxy for gRPC, such as nginx with grpc_pass"

// handle is fasthttp's handler for the client port. It routes a request, serves or rejects it, and writes the audit
// log.
func (s *Server) handle(ctx *fasthttp.RequestCtx) {
	if s.streamsBody(&ctx.Request.Header) {
		// The body has not been read. Unless the handler hijacks the connection, it must be closed.
		ctx.SetConnectionClose()
	}
	began := time.Since(s.started) // cheaper than time.Now, which also reads the wall clock
	r := s.newRequest(ctx)
	defer r.release()
	result := s.route(r)
	isKeyRoute := r.Route != nil && r.Route.Write == node.PerKey
	if c, ok := ctx.Conn().(*fasthttpConn); ok && !ctx.IsGet() && !isKeyRoute {
		c.writesKey.Store(false) // only a key write protects its connection from eviction
	}

	switch result { // as in etcd, these responses have no CORS headers
	case uriTooLong:
		s.fail(ctx, fasthttp.StatusRequestURITooLong,
			fmt.Sprintf("414 URI too long: the limit is %d bytes; shorten the key or the query", MaxURIBytes))
		ctx.SetConnectionClose()
		return
	case uriInvalid:
		rejectMalformed(ctx)
		return
	case uriAsterisk:
		return
	}
	s.setCORS(ctx)
	switch result {
	case routed:
		s.dispatch(ctx, r)
		took := time.Since(s.started) - began
		s.observeLatency(ctx, r, took)
		r.recordLoad(ctx, took)
	case grpcCall:
		if r.Header.IsHTTP11() {
			s.serveGRPC(ctx, r)
		} else {
			Error(ctx, fasthttp.StatusHTTPVersionNotSupported, noTrailersText)
		}
	case isOptions:
		// Keep the default response: etcd responds with 200 to every path.
	case hostRejected:
		r.denied = true
		Error(ctx, fasthttp.StatusMisdirectedRequest, hostRejectedText)
	case forgedWrite:
		r.denied = true
		Error(ctx, fasthttp.StatusForbidden,
			"cross-origin request denied; to allow this web page, add its origin to --cors")
	case foreignAgent:
		rejectProxied(ctx, r.rejection)
	case notServed:
		NotFound(ctx)
	case pathNotClean:
		redirect(ctx, cleanPath(string(r.Path)), r.Query)
	}
	s.audit.record(ctx, r)
}

// dispatch admits a request. It then authorizes and serves it, or passes it to the client agent.
func (s *Server) dispatch(ctx *fasthttp.RequestCtx, r *Request) {
	route := r.Route
	if route != nil && route.disabled {
		Error(ctx, fasthttp.StatusNotFound, "404 this API is turned off in the node's configuration")
		return
	}
	if !r.admit(ctx) {
		return
	}
	if r.Member == nil {
		state := s.node.State()
		if state == node.ClientAgent && s.agent != nil {
			s.agent.Serve(ctx, r)
			return
		}
		if route == nil || !route.servesWithoutMember(state) {
			r.Unavailable(ctx, s.node.UnavailableReason())
			return
		}
	}
	if route == nil {
		s.serveUnknownPath(ctx, r)
		return
	}
	r.AuthorizeAndServe(ctx, s.node, route.Serve)
}

// serveUnknownPath responds to a path without a route. An API may report it as not implemented; otherwise the status is
// 404.
func (s *Server) serveUnknownPath(ctx *fasthttp.RequestCtx, r *Request) {
	for _, api := range s.apis {
		if api.Unimplemented != nil && api.Unimplemented(ctx, string(r.Path)) {
			return
		}
	}
	NotFound(ctx)
}

// handleOps is fasthttp's handler for the operations port, which serves only public reads.
func (s *Server) handleOps(ctx *fasthttp.RequestCtx) {
	r := s.newRequest(ctx)
	defer r.release()
	if c, ok := ctx.Conn().(*fasthttpConn); ok {
		c.writesKey.Store(false) // the request may be evicted, whatever its method
	}
	r.Route = findRoute(s.opsRoutes, ctx.Path())
	if !Allows(ctx, "GET", "HEAD") {
		return
	}
	switch {
	case !s.browsers.acceptsHost(r.Header) && !r.overTLS():
		Error(ctx, fasthttp.StatusMisdirectedRequest, hostRejectedText)
	case r.Route == nil || r.Route.Read != node.Public:
		NotFound(ctx)
	default:
		r.Route.Serve(ctx, r)
	}
}

// isUnder reports whether path is prefix or below it.
func isUnder(path []byte, prefix string) bool {
	return bytes.HasPrefix(path, []byte(prefix)) && (len(path) == len(prefix) || path[len(prefix)] == '/')
}

// redirect responds like [net/http.Redirect]. Only status 307 makes clients repeat a POST with its body, but the etcd releases
// that have the v2 API respond with 301.
func redirect(ctx *fasthttp.RequestCtx, path string, query []byte) {
	status := fasthttp.StatusTemporaryRedirect
	if isUnder([]byte(path), "/v2") {
		status = fasthttp.StatusMovedPermanently
	}
	to := location(path, query)
	ctx.SetStatusCode(status)
	ctx.Response.Header.Set("Location", to)
	if ctx.IsGet() || ctx.IsHead() {
		ctx.Response.Header.SetContentType(typeHTML)
	}
	if ctx.IsGet() {
		ctx.Response.SetBodyString(`<a href="` + html.EscapeString(to) + `">` + fasthttp.StatusMessage(status) + "</a>.\n\n")
	}
}
