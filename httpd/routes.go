package httpd

import (
	"bytes"
	"html"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/antfly"
	"holdfast/httpd/consul"
	"holdfast/httpd/proxy"
)

// right is a permission that a route requires.
type right uint8

const (
	// rightUndeclared is the zero value. Nobody has it: a route that declares no rights is refused.
	rightUndeclared right = iota
	// rightNone is required by routes that are open to everybody.
	rightNone
	// rightReadKeys and rightWriteKeys concern the key in the path, and the keys below it.
	rightReadKeys
	rightWriteKeys
	rightManageMembers
	rightReadSnapshot
)

// rights are what a route requires: read for GET and HEAD, write for all other methods.
type rights struct{ read, write right }

var openToAll = rights{read: rightNone, write: rightNone}

// route is one entry of a port's table of routes.
type route struct {
	path    string
	subtree bool // the route serves the paths below path, too
	rights  rights
	serve   handler
	outside bool // the route also serves while this node has no replica; then nobody has rights, and it must be open to all
}

// handler answers a request. On the ops port x is nil.
type handler func(s *Server, ctx *fasthttp.RequestCtx, x *requestState)

// clientRoutes are the routes of the client port, the most used first.
func clientRoutes() []route {
	return append([]route{
		{path: keysPrefix, subtree: true, rights: rights{rightReadKeys, rightWriteKeys}, serve: (*Server).serveKeys},
		{path: membersPrefix, subtree: true, rights: rights{rightNone, rightManageMembers}, serve: (*Server).serveMembers},
		{path: "/v2/machines", rights: openToAll, serve: (*Server).serveMachines},
		{path: "/v2/stats/store", rights: openToAll, serve: serveStats((*Server).storeStats)},
		{path: "/v2/stats/self", rights: openToAll, serve: serveStats((*Server).selfStats)},
		{path: "/v2/stats/leader", rights: openToAll, serve: serveStats((*Server).leaderStats)},
		{path: "/v1/snapshot", rights: rights{rightReadSnapshot, rightReadSnapshot}, serve: (*Server).serveSnapshot},
		{path: consul.AgentPrefix, subtree: true, rights: rights{rightManageMembers, rightManageMembers}, serve: (*Server).serveConsul},
		{path: consul.StatusPrefix, subtree: true, rights: openToAll, serve: (*Server).serveConsul},
		{path: consul.OperatorPrefix, subtree: true, rights: rights{rightManageMembers, rightManageMembers}, serve: (*Server).serveConsul},
		{path: antfly.Prefixes[0] + "/status", rights: openToAll, serve: (*Server).serveStatus, outside: true},
		{path: antfly.Prefixes[1] + "/status", rights: openToAll, serve: (*Server).serveStatus, outside: true},
		{path: antfly.Prefixes[0], subtree: true, rights: rights{rightManageMembers, rightManageMembers}, serve: (*Server).serveAntfly},
		{path: antfly.Prefixes[1], subtree: true, rights: rights{rightManageMembers, rightManageMembers}, serve: (*Server).serveAntfly},
		{path: authPrefix + "/enable", rights: rights{rightNone, rightManageMembers}, serve: (*Server).serveAuthSwitch},
		{path: authPrefix + "/users", subtree: true, rights: rights{rightManageMembers, rightManageMembers}, serve: (*Server).serveUsers},
		{path: authPrefix + "/roles", subtree: true, rights: rights{rightManageMembers, rightManageMembers}, serve: (*Server).serveRoles},
		{path: authPrefix + "/tokens", subtree: true, rights: rights{rightManageMembers, rightManageMembers}, serve: (*Server).serveTokens},
		{path: "/version", rights: openToAll, serve: (*Server).serveVersion},
		{path: "/health", rights: openToAll, serve: (*Server).serveHealth},
	}, bootstrapRoutes()...)
}

// opsRoutes are the routes of the ops port.
func opsRoutes() []route {
	return []route{
		{path: "/healthz", rights: openToAll, serve: (*Server).serveHealthz},
		{path: "/readyz", rights: openToAll, serve: (*Server).serveReadyz},
		{path: "/metrics", rights: openToAll, serve: (*Server).serveMetrics},
		{path: "/debug/kernel", rights: openToAll, serve: (*Server).serveKernel},
	}
}

// authorizer returns routeFound if a request may use a right on its path, and else why not. It is not called
// for rightNone. Nothing on the ops port needs it.
type authorizer func(need right, h *fasthttp.RequestHeader, x *requestState) routeResult

// routeResult is the result of routeRequest.
type routeResult uint8

const (
	forbidden        routeResult = iota // the route requires a right that the request lacks
	unauthenticated                     // the same, and the request has no credentials, or wrong ones
	tooManyPasswords                    // its password could not be checked
	routeFound                          // the route serves the request
	noRoute                             // nothing has this path
	uriTooLong                          // longer than MaxURIBytes
	uriInvalid
	uriAsterisk   // "*", which fasthttp accepts for OPTIONS only
	isOptions     // OPTIONS of any path
	foreignMember // proxied by a member of another cluster, or by one that does not vouch for it
	pathNotClean  // the client is redirected to the clean path
)

// Every client request passes through routeRequest, also one that follows a watch on a hijacked
// connection. routeRequest parses the URI into x, finds the route, and checks whether the request is
// allowed. It may be called twice for a request that follows a watch: see Server.nextWatch.
func (s *Server) routeRequest(h *fasthttp.RequestHeader, x *requestState) routeResult {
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
	if h.IsOptions() {
		return isOptions
	}
	if x.foreign = s.checkSender(h); x.foreign == nil {
		x.foreign = s.setProxiedClient(x, h)
	}
	if x.foreign != nil {
		return foreignMember
	}
	x.path, x.query = appendUnescaped(x.path[:0], escaped, false), query
	if !isClean(x.path) && !h.IsConnect() {
		return pathNotClean
	}
	var result routeResult
	x.route, result = s.findRoute(s.clientRoutes, h, x.path, x)
	return result
}

// findRoute finds the route of a path and checks whether the request is allowed to use it. Both ports
// use it.
func (s *Server) findRoute(routes []route, h *fasthttp.RequestHeader, path []byte, x *requestState) (*route, routeResult) {
	for i := range routes {
		r := &routes[i]
		if string(path) != r.path && !(r.subtree && isUnder(path, r.path)) {
			continue
		}
		return r, s.allowed(r.need(h), h, x)
	}
	return nil, noRoute
}

// need returns the right that a request needs for this route.
func (r *route) need(h *fasthttp.RequestHeader) right {
	if h.IsGet() || h.IsHead() {
		return r.rights.read
	}
	return r.rights.write
}

// manages reports whether a request manages the cluster.
func (r *route) manages(h *fasthttp.RequestHeader) bool {
	need := r.need(h)
	return need == rightManageMembers || need == rightReadSnapshot
}

// allowed returns routeFound if a request may use a right on its path.
func (s *Server) allowed(need right, h *fasthttp.RequestHeader, x *requestState) routeResult {
	switch need {
	case rightUndeclared:
		return forbidden
	case rightNone:
		return routeFound
	}
	return s.authorize(need, h, x)
}

// handle answers one request of a client that fasthttp has read.
func (s *Server) handle(ctx *fasthttp.RequestCtx) {
	if isUpload(&ctx.Request.Header) {
		// Its body is still to be read. What does not take the connection over closes it.
		ctx.SetConnectionClose()
	}
	if !s.hasReplica.Load() {
		s.outsideCluster(ctx)
		return
	}
	x := requestStates.Get().(*requestState)
	defer x.release()
	x.client, x.certified = clientOf(ctx), s.certifiedUser(ctx.Conn())
	result := s.routeRequest(&ctx.Request.Header, x)
	switch result { // etcd answers these below its handlers, without the headers they set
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
	setCORS(&ctx.Response.Header)
	switch result {
	case routeFound:
		x.route.serve(s, ctx, x)
	case isOptions: // etcd answers 200 to every path
	case foreignMember:
		proxy.Refuse(ctx, x.foreign.Error())
	case pathNotClean:
		redirect(ctx, location(cleanPath(string(x.path)), x.query))
	case noRoute:
		notFound(ctx)
	default:
		x.refused = true
		s.refuse(ctx, result)
	}
	s.auditRequest(ctx, x)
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
