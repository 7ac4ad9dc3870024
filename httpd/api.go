package httpd

import (
	"slices"
	"strings"

	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// API is a set of routes with a common error format.
type API struct {
	// Routes are served on the client port. The first match wins, so a subtree must be listed after the routes below
	// it.
	Routes []Route
	// OpsRoutes are served on the operations port, which allows only public reads.
	OpsRoutes []Route
	// Deny responds to a request whose credentials are missing or wrong (status 401), or that lacks a permission (403).
	// It may choose another status. If DeniesUnknown is set, Deny is also called when the node cannot check permissions
	// (503).
	Deny          func(ctx *fasthttp.RequestCtx, r *Request, status int)
	DeniesUnknown bool
	// Etcd selects etcd's conventions: a path may contain "#", and status 403 does not mean that access was denied.
	Etcd bool
	// Unimplemented, if not nil, is called for paths without a route, and reports whether it wrote a response. It
	// exists because a client of the original API could mistake a 404 for an empty result.
	Unimplemented func(ctx *fasthttp.RequestCtx, path string) bool
	// Error is the default of Route.Error.
	Error func(ctx *fasthttp.RequestCtx, status int, message string)
	// GRPC, if not nil, creates the server for the HTTP/2 connections of the client port. It is called when the first
	// one arrives. Only one API may set it.
	GRPC func(Limits) GRPCServer
	// GRPCOverHTTP1 must be set together with GRPC. It serves the calls that arrive over HTTP/1.1, in any state of the node,
	// with [Request.Exchange]. Their requests have no route, and have not been admitted.
	GRPCOverHTTP1 Handler
}

// Handler serves a request. Neither argument is valid after it has returned.
type Handler func(ctx *fasthttp.RequestCtx, r *Request)

// AllStates is the value of Route.Local for a route that a server serves in any state.
const AllStates = node.Starting | node.Idle

// MemberOnly is the value of Route.Local for a route that only a member serves.
const MemberOnly node.State = 0

// Route is an entry in the router's table. Path, the permissions and Serve are required.
type Route struct {
	Path    string
	Subtree bool // the route also serves the paths below Path
	// Read is the permission for GET and HEAD, and Write the permission for all other methods.
	Read, Write node.Permission
	Serve       Handler
	// Local lists the states in which a server serves the route without a member. In other states it responds with 503.
	// A client agent has its own table; see [Agent].
	Local node.State
	// Error sends an error in the route's format. The default is API.Error, or else plain text.
	Error func(ctx *fasthttp.RequestCtx, status int, message string)

	// NeedsReady reports whether a request waits for the member to catch up before it is authorized; see
	// [Request.AwaitReady]. It is not called for public or per-key requests.
	NeedsReady func(*fasthttp.RequestCtx) bool
	// IsWatch reports whether a request starts a watch, whose response a client agent streams without a timeout.
	IsWatch func(*Request) bool
	// Slow reports whether a request may run indefinitely. Such requests have no timeout and are canceled when the
	// client disconnects.
	Slow func(*fasthttp.RequestCtx) bool
	// Upload keeps the server from reading the body of a PUT into memory. The handler calls [Request.Receive].
	Upload bool
	// SkipsAdmission serves the route's requests without waiting for the client's share. It is for health checks, which
	// must not depend on the load, and for handlers that call [CallConn.Admit] themselves.
	SkipsAdmission bool
	// Polled keeps the route's requests out of the latency metrics, which a polling client would distort.
	Polled bool
	// Redact returns the path of a failed request for the audit log, without names that could be mistyped secrets.
	Redact func(*Request) string

	api      *API
	disabled bool // see Config.DisabledPaths
}

// requiredPermission returns the permission that the route requires for the request's method.
func (r *Route) requiredPermission(h *fasthttp.RequestHeader) node.Permission {
	if h.IsGet() || h.IsHead() {
		return r.Read
	}
	return r.Write
}

// servesWithoutMember reports whether a node in this state serves a request that has no member. A node that joined a
// cluster after the request arrived is treated as idle.
func (r *Route) servesWithoutMember(state node.State) bool {
	if r.Local&state != 0 {
		return true
	}
	return state == node.Joined && r.Local&node.Idle != 0
}

// hasPrefix reports whether the route's path begins with one of the prefixes.
func (r *Route) hasPrefix(prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(r.Path, prefix) })
}

// Mount registers the routes of the given APIs. It must be called before Serve or ServeOps.
func (s *Server) Mount(apis ...*API) {
	for _, api := range apis {
		s.apis = append(s.apis, api)
		for _, route := range api.Routes {
			if route.Error == nil {
				route.Error = api.Error
			}
			if route.hasPrefix(s.disabledPaths) {
				// Keep the path, so that anyone who requests it is told that the API is turned off.
				route = Route{
					Path:     route.Path,
					Subtree:  route.Subtree,
					Read:     node.Public,
					Write:    node.Public,
					disabled: true,
				}
			}
			route.api = api
			s.clientRoutes = append(s.clientRoutes, route)
			if route.Upload {
				s.uploadPaths = append(s.uploadPaths, route.Path)
			}
		}
		s.opsRoutes = append(s.opsRoutes, api.OpsRoutes...)
		if api.GRPC != nil {
			s.grpc.newServer = api.GRPC
			s.serveGRPC = api.GRPCOverHTTP1
		}
	}
}

// Endpoint is a method and a path within a route. If Path ends with a slash, a non-empty argument must follow it.
type Endpoint[F any] struct {
	Method, Path string
	Serve        F
}

// FindEndpoint returns the handler and the path argument for a request. If no endpoint matches, allowed lists the
// methods that the path supports.
func FindEndpoint[F any](endpoints []Endpoint[F], method, path []byte) (serve F, argument string, allowed []string) {
	for _, e := range endpoints {
		argument, matches := strings.CutPrefix(string(path), e.Path)
		hasArgument := argument != ""
		takesArgument := strings.HasSuffix(e.Path, "/")
		if !matches || hasArgument != takesArgument {
			continue
		}
		if string(method) == e.Method {
			return e.Serve, argument, nil
		}
		allowed = append(allowed, e.Method)
	}
	return serve, "", allowed
}
