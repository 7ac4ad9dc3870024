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
	api := &httpd.API{Deny: h.sendDenial, DeniesUnknown: true, Error: sendFailure}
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

// serveBootstrap serves the bootstrap status at the route's own path, and the actions below it, as "ACTION" or
// "validate/ACTION".
func (h handler) serveBootstrap(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	subpath := strings.TrimPrefix(string(r.Path[len(r.Route.Path):]), "/")
	if subpath == "" {
		h.serveBootstrapStatus(ctx)
		return
	}

	action, validateOnly := strings.CutPrefix(subpath, "validate/")
	if !bootstrap.IsAction(action) {
		sendError(ctx, fasthttp.StatusNotFound, "not_found",
			"unknown action; use create_cluster, join_cluster or recover_cluster")
		return
	}
	if !requireMethod(ctx, "POST") {
		return
	}
	h.serveAction(ctx, r, action, validateOnly)
}

// serveBootstrapStatus responds with the result of the last action and a description of this node.
func (h handler) serveBootstrapStatus(ctx *fasthttp.RequestCtx) {
	if !requireMethod(ctx, "GET", "HEAD") {
		return
	}
	response := struct {
		Status bootstrap.Status `json:"bootstrap_status"`
		Node   localNode        `json:"local_node_info"`
	}{
		Status: h.node.Bootstrap().Status(),
		Node:   h.localNode(),
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, response)
}

// serveAction starts or validates an action. Because an idle node accepts actions without credentials, it rejects
// requests from web pages: forms cannot send JSON, and scripts send an Origin header.
func (h handler) serveAction(ctx *fasthttp.RequestCtx, r *httpd.Request, action string, validateOnly bool) {
	mediaType, _, err := mime.ParseMediaType(string(ctx.Request.Header.ContentType()))
	if err != nil || mediaType != httpd.TypeJSON {
		sendError(ctx, fasthttp.StatusBadRequest, "invalid_schema",
			"the request body must be JSON; set Content-Type: application/json")
		return
	}
	if len(ctx.Request.Header.Peek(fasthttp.HeaderOrigin)) > 0 {
		sendError(ctx, fasthttp.StatusForbidden, "forbidden", "cross-origin requests are not allowed")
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
	if validateOnly {
		status, err = h.node.Bootstrap().Validate(action, parse)
	} else {
		err = h.node.Bootstrap().Start(action, parse)
	}

	// Only failures are sent. A success has no body, because scripts treat any JSON as a failure.
	switch {
	case err != nil:
		sendBootstrapError(ctx, err)
	case status.State == bootstrap.Failed:
		httpd.SendJSON(ctx, fasthttp.StatusNotAcceptable, status)
	}
}

// sendBootstrapError maps an error of package bootstrap to a response.
func sendBootstrapError(ctx *fasthttp.RequestCtx, err error) {
	problem, isInvalidRequest := errors.AsType[*bootstrap.Problem](err)
	switch {
	case isInvalidRequest:
		sendError(ctx, fasthttp.StatusBadRequest, string(problem.Code), problem.Details["message"])
	case errors.Is(err, bootstrap.ErrValidating):
		sendError(ctx, fasthttp.StatusServiceUnavailable, "busy", err.Error())
	default:
		sendError(ctx, fasthttp.StatusConflict, "bootstrap_in_progress", err.Error())
	}
}

// readOnlyHandler returns a read-only handler that sends the result of describe as JSON, or 503 if the node is not a
// member.
func readOnlyHandler(describe func(*kernel.View) any) httpd.Handler {
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		if r.Member == nil {
			sendError(ctx, fasthttp.StatusServiceUnavailable, "no_cluster",
				"this node is not part of a cluster yet; see docs/reference/redis-enterprise.md")
			return
		}
		if !requireMethod(ctx, "GET", "HEAD") {
			return
		}
		httpd.SendJSON(ctx, fasthttp.StatusOK, describe(r.Member.Applied()))
	}
}

// sendDenial responds to a request that is not allowed.
//
// Bootstrap scripts send no credentials, so the response includes the bootstrap state for them to poll. A POST to a
// node that is already bootstrapping or bootstrapped receives 409.
func (h handler) sendDenial(ctx *fasthttp.RequestCtx, r *httpd.Request, status int) {
	bootstrapper := h.node.Bootstrap()
	descriptions := map[int]string{
		fasthttp.StatusUnauthorized:       "invalid or missing credentials; provide an administrator's user name and password",
		fasthttp.StatusForbidden:          "this operation requires a user with the root role",
		fasthttp.StatusServiceUnavailable: "cannot check permissions: this node has not caught up with its cluster; try again later",
	}
	body := map[string]any{"error_code": "unauthorized", "description": descriptions[status]}
	if bootstrapper != nil && slices.Contains(StatusPaths, r.Route.Path) {
		state := bootstrapper.Status().State
		body["bootstrap_status"] = map[string]bootstrap.State{"state": state}
		inProgress := state.Active() && state != bootstrap.Completed
		switch {
		case state.Active() && ctx.IsPost():
			sendBootstrapError(ctx, bootstrapper.Conflict())
			return
		case inProgress && status == fasthttp.StatusServiceUnavailable:
			// Permissions cannot be checked until the node has caught up, but a script must be able to keep polling.
			httpd.SendJSON(ctx, fasthttp.StatusOK, map[string]any{"bootstrap_status": body["bootstrap_status"]})
			return
		}
	}
	if status == fasthttp.StatusUnauthorized {
		ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, `Basic realm="holdfast"`)
	}
	httpd.SendJSON(ctx, status, body)
}

// requireMethod reports whether the request uses one of the methods. If not, it responds with status 405.
func requireMethod(ctx *fasthttp.RequestCtx, methods ...string) bool {
	if slices.Contains(methods, string(ctx.Method())) {
		return true
	}
	ctx.Response.Header.Set(fasthttp.HeaderAllow, strings.Join(methods, ", "))
	sendError(ctx, fasthttp.StatusMethodNotAllowed, "method_not_allowed",
		"method not allowed; use "+strings.Join(methods, " or "))
	return false
}

// sendError responds with an error in Redis Enterprise's format.
func sendError(ctx *fasthttp.RequestCtx, status int, code string, description any) {
	httpd.SendJSON(ctx, status, map[string]any{"error_code": code, "description": description})
}

// sendFailure implements httpd.API.Error. The error code is the name of the status, such as "service_unavailable".
func sendFailure(ctx *fasthttp.RequestCtx, status int, message string) {
	sendError(ctx, status, strings.ToLower(strings.ReplaceAll(fasthttp.StatusMessage(status), " ", "_")), message)
}
