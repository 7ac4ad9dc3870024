package consul

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

const (
	joinPath       = "/v1/agent/join"
	forceLeavePath = "/v1/agent/force-leave/"

	permissionDenied = "Permission denied: this operation requires a user or token with the root role"
)

type handler struct{ node *node.Node }

// endpoint is the handler for one path. If the registered path ends with a slash, argument is the rest of the request
// path.
type endpoint func(h handler, ctx *fasthttp.RequestCtx, r *httpd.Request, argument string)

var endpoints = []httpd.Endpoint[endpoint]{
	{Method: "GET", Path: "/v1/agent/self", Serve: handler.self},
	{Method: "GET", Path: "/v1/agent/members", Serve: handler.members},
	{Method: "GET", Path: "/v1/agent/metrics", Serve: handler.metrics},
	{Method: "PUT", Path: joinPath + "/", Serve: handler.join},
	{Method: "PUT", Path: "/v1/agent/leave", Serve: handler.leave},
	{Method: "PUT", Path: forceLeavePath, Serve: handler.forceLeave},
	{Method: "GET", Path: "/v1/status/leader", Serve: handler.leader},
	{Method: "GET", Path: "/v1/status/peers", Serve: handler.peers},
	{Method: "GET", Path: "/v1/operator/raft/configuration", Serve: withLeader(handler.configuration)},
	{Method: "POST", Path: "/v1/operator/raft/transfer-leader", Serve: withLeader(handler.transfer)},
	{Method: "DELETE", Path: "/v1/operator/raft/peer", Serve: handler.removePeer},
	{Method: "GET", Path: "/v1/operator/autopilot/health", Serve: withLeader(handler.health)},
}

// API returns the routes of the API for a node.
func API(n *node.Node) *httpd.API {
	h := handler{node: n}
	// idleRoute returns a route for a subtree that a server also serves before it has joined a cluster.
	idleRoute := func(path string, need node.Permission) httpd.Route {
		return httpd.Route{Path: path, Subtree: true, Read: need, Write: need, Serve: h.serveEndpoint, Local: node.Idle}
	}
	return &httpd.API{
		Routes: []httpd.Route{
			{
				Path:       "/v1/snapshot",
				Read:       node.Root,
				Write:      node.Root,
				Serve:      h.serveSnapshot,
				Upload:     true,
				NeedsReady: isConsistentRead,
			},
			idleRoute(joinPath, node.Joining),
			idleRoute("/v1/agent", node.Root),
			idleRoute("/v1/status", node.Public),
			{Path: "/v1/operator", Subtree: true, Read: node.Root, Write: node.Root, Serve: h.serveEndpoint},
		},
		Deny: func(ctx *fasthttp.RequestCtx, _ *httpd.Request, _ int) {
			sendError(ctx, fasthttp.StatusForbidden, permissionDenied)
		},
		Unimplemented: func(ctx *fasthttp.RequestCtx, path string) bool {
			if !isConsulPath(path) {
				return false
			}
			sendNotImplemented(ctx)
			return true
		},
	}
}

// serveEndpoint passes a request to the endpoint for its method and path, unless it uses a feature of Consul that
// Holdfast lacks.
func (h handler) serveEndpoint(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	handle, argument, allowedMethods := httpd.FindEndpoint(endpoints, ctx.Method(), r.Path)
	switch {
	case h.isForOtherDatacenter(ctx):
		sendError(ctx, fasthttp.StatusInternalServerError, noDatacenter)
	case handle == nil && allowedMethods == nil:
		sendNotImplemented(ctx)
	case handle == nil:
		ctx.Response.Header.Set(fasthttp.HeaderAllow, "OPTIONS,"+allowedMethods[0]) // each path has one method
		sendError(ctx, fasthttp.StatusMethodNotAllowed, "method "+string(ctx.Method())+" not allowed")
	case len(ctx.QueryArgs().Peek("filter")) > 0:
		sendError(ctx, fasthttp.StatusNotImplemented,
			"Holdfast does not implement Consul's filter parameter; filter the result in the client")
	default:
		handle(h, ctx, r, argument)
	}
}

// leaderEndpoint is an endpoint that needs the leader's view of replication.
type leaderEndpoint func(h handler, ctx *fasthttp.RequestCtx, r *httpd.Request, view node.Replication)

// withLeader calls serve with the leader's view of replication, or with the local view if the request accepts a stale
// result.
func withLeader(serve leaderEndpoint) endpoint {
	return func(h handler, ctx *fasthttp.RequestCtx, r *httpd.Request, _ string) {
		view, err := r.Member.Replication(context.Background(), ctx.QueryArgs().Has("stale"))
		if err != nil {
			sendError(ctx, fasthttp.StatusServiceUnavailable, "No cluster leader")
			return
		}
		serve(h, ctx, r, view)
	}
}

// families lists the top-level path elements under /v1 in Consul's HTTP API.
var families = strings.Fields(`acl agent catalog config connect coordinate discovery-chain event exported-services health
	imported-services internal kv namespace namespaces operator partition partitions peering peerings query session status txn`)

// isConsulPath reports whether a path belongs to Consul's HTTP API, whether Holdfast implements it or not.
func isConsulPath(path string) bool {
	rest, ok := strings.CutPrefix(path, "/v1/")
	family, _, _ := strings.Cut(rest, "/")
	return ok && slices.Contains(families, family)
}

// sendNotImplemented responds with 501, because Consul's clients would interpret a 404 as an empty result.
func sendNotImplemented(ctx *fasthttp.RequestCtx) {
	sendError(ctx, fasthttp.StatusNotImplemented,
		"Holdfast implements only the membership, Raft and snapshot endpoints of Consul's API; for keys, use an etcd client (see docs/reference/consul.md)")
}

const noDatacenter = "No path to datacenter"

// isForOtherDatacenter reports whether a request is for another datacenter, which Holdfast cannot reach.
func (h handler) isForOtherDatacenter(ctx *fasthttp.RequestCtx) bool {
	dc := string(ctx.QueryArgs().Peek("dc"))
	return dc != "" && !strings.EqualFold(dc, h.node.Datacenter())
}

// sendError responds with an error as Consul does, in plain text without a newline.
func sendError(ctx *fasthttp.RequestCtx, status int, text string) { httpd.SendText(ctx, status, text) }

// sendIfError responds with the error of an operation. If err is nil, it leaves the default response, which is an empty
// 200.
func sendIfError(ctx *fasthttp.RequestCtx, err error) {
	if err == nil {
		return
	}
	temporary := node.Temporary(err)
	switch {
	case errors.Is(err, node.ErrForbidden):
		sendError(ctx, fasthttp.StatusForbidden, permissionDenied)
	case errors.Is(err, node.ErrNoConsent):
		sendError(ctx, fasthttp.StatusForbidden, err.Error())
	case temporary == node.ErrNoLeader || temporary == node.ErrNotReady:
		sendError(ctx, fasthttp.StatusServiceUnavailable, err.Error())
	default:
		sendError(ctx, fasthttp.StatusInternalServerError, err.Error())
	}
}

// sendJSON responds with JSON, which is indented if the request has the pretty parameter.
func sendJSON(ctx *fasthttp.RequestCtx, v any) {
	body, err := json.Marshal(v)
	if ctx.QueryArgs().Has("pretty") && err == nil {
		var indented bytes.Buffer
		err = json.Indent(&indented, body, "", "    ")
		body = append(indented.Bytes(), '\n')
	}
	if err != nil {
		sendError(ctx, fasthttp.StatusInternalServerError, err.Error())
		return
	}
	ctx.Response.Header.SetContentType("application/json")
	ctx.Response.Header.Set("X-Consul-Default-Acl-Policy", "allow")
	ctx.Response.SetBody(body)
}

func formatID(id uint64) string { return fmt.Sprintf("%016x", id) }
