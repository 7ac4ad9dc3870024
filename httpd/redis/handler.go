package redis

import (
	"errors"
	"mime"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/bootstrap"
)

// StatusPaths are the three spellings of the bootstrap path in Redis Enterprise's documentation.
var StatusPaths = []string{"/v1/bootstrap", "/bootstrap", "/v1/boostrap"}

type handler struct{ node *node.Node }

// API returns the routes of the API for a node.
func API(n *node.Node) *httpd.API {
	h := handler{node: n}
	api := &httpd.API{Deny: h.deny, DeniesUnknown: true}
	rootRoute := func(path string, serve httpd.Handler) httpd.Route {
		return httpd.Route{Path: path, Read: node.Root, Write: node.Root, Serve: serve, Local: node.Idle}
	}
	for _, path := range StatusPaths {
		route := rootRoute(path, h.serveBootstrap)
		route.Subtree = true
		api.Routes = append(api.Routes, route)
	}
	api.Routes = append(api.Routes,
		rootRoute("/v1/cluster", readOnlyHandler(h.describeCluster)),
		rootRoute("/v1/nodes", readOnlyHandler(h.describeNodes)),
		rootRoute("/v1/cluster/check", readOnlyHandler(h.describeCheck)),
	)
	return api
}

func (h handler) serveBootstrap(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	rest := strings.TrimPrefix(string(r.Path[len(r.Route.Path):]), "/")
	switch action, validate := strings.CutPrefix(rest, "validate/"); {
	case rest == "":
		if allows(ctx, "GET", "HEAD") {
			httpd.SendJSON(ctx, fasthttp.StatusOK, struct {
				Status bootstrap.Status `json:"bootstrap_status"`
				Node   localNode        `json:"local_node_info"`
			}{Status: h.node.Bootstrap().Status(), Node: h.localNode()})
		}
	case !bootstrap.IsAction(action):
		fail(ctx, fasthttp.StatusNotFound, "not_found",
			"unknown action; use create_cluster, join_cluster or recover_cluster")
	case allows(ctx, "POST"):
		h.serveAction(ctx, r, action, validate)
	}
}

// serveAction starts or validates an action. Because an idle node accepts actions without credentials, it rejects
// requests from web pages: forms cannot send JSON, and scripts send an Origin header.
func (h handler) serveAction(ctx *fasthttp.RequestCtx, r *httpd.Request, action string, validate bool) {
	mediaType, _, err := mime.ParseMediaType(string(ctx.Request.Header.ContentType()))
	if err != nil || mediaType != httpd.TypeJSON {
		fail(ctx, fasthttp.StatusBadRequest, "invalid_schema",
			"the request body must be JSON; set Content-Type: application/json")
		return
	}
	if len(ctx.Request.Header.Peek(fasthttp.HeaderOrigin)) > 0 {
		fail(ctx, fasthttp.StatusForbidden, "forbidden", "cross-origin requests are not allowed")
		return
	}
	parse := func() (*bootstrap.Request, []bootstrap.Warning, *bootstrap.Problem) {
		request, warnings, problem := parseRequest(action, ctx.PostBody())
		if request != nil {
			request.OverTLS = r.Caller().OverTLS
		}
		return request, warnings, problem
	}
	var status bootstrap.Status
	if validate {
		status, err = h.node.Bootstrap().Validate(action, parse)
	} else {
		err = h.node.Bootstrap().Start(action, parse)
	}
	switch { // a success has no body, because scripts treat any JSON as a failure
	case err != nil:
		sendError(ctx, err)
	case status.State == bootstrap.Failed:
		httpd.SendJSON(ctx, fasthttp.StatusNotAcceptable, status)
	}
}

// sendError maps an error of package bootstrap to a response.
func sendError(ctx *fasthttp.RequestCtx, err error) {
	switch problem, invalid := errors.AsType[*bootstrap.Problem](err); {
	case invalid:
		fail(ctx, fasthttp.StatusBadRequest, string(problem.Code), problem.Details["message"])
	case errors.Is(err, bootstrap.ErrValidating):
		fail(ctx, fasthttp.StatusServiceUnavailable, "busy", err.Error())
	default:
		fail(ctx, fasthttp.StatusConflict, "bootstrap_in_progress", err.Error())
	}
}

// readOnlyHandler returns a read-only handler that sends the result of describe as JSON, or 503 if the node is not a
// member.
func readOnlyHandler(describe func(*kernel.View) any) httpd.Handler {
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		switch {
		case r.Member == nil:
			fail(ctx, fasthttp.StatusServiceUnavailable, "no_cluster",
				"this node is not part of a cluster yet; see docs/redis-enterprise.md")
		case allows(ctx, "GET", "HEAD"):
			httpd.SendJSON(ctx, fasthttp.StatusOK, describe(r.Member.Applied()))
		}
	}
}

// deny responds to a request that is not allowed.
//
// Bootstrap scripts send no credentials, so the response includes the bootstrap state for them to poll. A POST to a
// node that is already bootstrapping or bootstrapped receives 409.
func (h handler) deny(ctx *fasthttp.RequestCtx, r *httpd.Request, status int) {
	b := h.node.Bootstrap()
	descriptions := map[int]string{
		fasthttp.StatusUnauthorized:       "invalid or missing credentials; provide an administrator's user name and password",
		fasthttp.StatusForbidden:          "this operation requires a user with the root role",
		fasthttp.StatusServiceUnavailable: "cannot check permissions: this node has not caught up with its cluster; try again later",
	}
	body := map[string]any{"error_code": "unauthorized", "description": descriptions[status]}
	if b != nil && slices.Contains(StatusPaths, r.Route.Path) {
		state := b.Status().State
		body["bootstrap_status"] = map[string]bootstrap.State{"state": state}
		switch {
		case state.Active() && ctx.IsPost():
			sendError(ctx, b.Conflict())
			return
		case state.Active() && state != bootstrap.Completed && status == fasthttp.StatusServiceUnavailable:
			httpd.SendJSON(ctx, fasthttp.StatusOK, map[string]any{"bootstrap_status": body["bootstrap_status"]})
			return
		}
	}
	if status == fasthttp.StatusUnauthorized {
		ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, `Basic realm="holdfast"`)
	}
	httpd.SendJSON(ctx, status, body)
}

func allows(ctx *fasthttp.RequestCtx, methods ...string) bool {
	if slices.Contains(methods, string(ctx.Method())) {
		return true
	}
	ctx.Response.Header.Set(fasthttp.HeaderAllow, strings.Join(methods, ", "))
	fail(ctx, fasthttp.StatusMethodNotAllowed, "method_not_allowed",
		"method not allowed; use "+strings.Join(methods, " or "))
	return false
}

func fail(ctx *fasthttp.RequestCtx, status int, code string, description any) {
	httpd.SendJSON(ctx, status, map[string]any{"error_code": code, "description": description})
}
