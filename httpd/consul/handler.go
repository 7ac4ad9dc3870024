package consul

import (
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
			{Path: joinPath, Subtree: true, Read: node.Joining, Write: node.Joining, Serve: h.serve, Local: node.Idle},
			{Path: "/v1/agent", Subtree: true, Read: node.Root, Write: node.Root, Serve: h.serve, Local: node.Idle},
			{Path: "/v1/status", Subtree: true, Read: node.Public, Write: node.Public, Serve: h.serve, Local: node.Idle},
			{Path: "/v1/operator", Subtree: true, Read: node.Root, Write: node.Root, Serve: h.serve},
		},
		Deny: func(ctx *fasthttp.RequestCtx, _ *httpd.Request, _ int) {
			fail(ctx, fasthttp.StatusForbidden, permissionDenied)
		},
		Unimplemented: func(ctx *fasthttp.RequestCtx, path string) bool {
			if isPath(path) {
				notImplemented(ctx)
			}
			return isPath(path)
		},
	}
}

func (h handler) serve(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	switch serve, argument, allowed := httpd.FindEndpoint(endpoints, ctx.Method(), r.Path); {
	case h.otherDatacenter(ctx):
		fail(ctx, fasthttp.StatusInternalServerError, noDatacenter)
	case serve == nil && allowed == nil:
		notImplemented(ctx)
	case serve == nil:
		ctx.Response.Header.Set(fasthttp.HeaderAllow, "OPTIONS,"+allowed[0])
		fail(ctx, fasthttp.StatusMethodNotAllowed, "method "+string(ctx.Method())+" not allowed")
	case len(ctx.QueryArgs().Peek("filter")) > 0:
		fail(ctx, fasthttp.StatusNotImplemented,
			"Holdfast does not implement Consul's filter parameter; filter the result in the client")
	default:
		serve(h, ctx, r, argument)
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
			fail(ctx, fasthttp.StatusServiceUnavailable, "No cluster leader")
			return
		}
		serve(h, ctx, r, view)
	}
}

// families lists the top-level path elements under /v1 in Consul's HTTP API.
var families = strings.Fields(`acl agent catalog config connect coordinate discovery-chain event exported-services health
	imported-services internal kv namespace namespaces operator partition partitions peering peerings query session status txn`)

// isPath reports whether a path belongs to Consul's HTTP API, whether Holdfast implements it or not.
func isPath(path string) bool {
	rest, ok := strings.CutPrefix(path, "/v1/")
	family, _, _ := strings.Cut(rest, "/")
	return ok && slices.Contains(families, family)
}

// notImplemented responds with 501, because Consul's clients would interpret a 404 as an empty result.
func notImplemented(ctx *fasthttp.RequestCtx) {
	fail(ctx, fasthttp.StatusNotImplemented,
		"Holdfast implements only the membership, Raft and snapshot endpoints of Consul's API; for keys, use etcd's v2 API at /v2/keys (see docs/http-api.md)")
}

const noDatacenter = "No path to datacenter"

// otherDatacenter reports whether a request is for another datacenter, which Holdfast cannot reach.
func (h handler) otherDatacenter(ctx *fasthttp.RequestCtx) bool {
	dc := string(ctx.QueryArgs().Peek("dc"))
	return dc != "" && !strings.EqualFold(dc, h.node.Datacenter())
}

// fail responds with an error as Consul does, in plain text without a newline.
func fail(ctx *fasthttp.RequestCtx, status int, text string) { httpd.SendText(ctx, status, text) }

// failWith maps the error of an operation, which may be nil, to a response.
func failWith(ctx *fasthttp.RequestCtx, err error) {
	if err == nil {
		return
	}
	switch temporary := node.Temporary(err); {
	case errors.Is(err, node.ErrForbidden):
		fail(ctx, fasthttp.StatusForbidden, permissionDenied)
	case errors.Is(err, node.ErrNoConsent):
		fail(ctx, fasthttp.StatusForbidden, err.Error())
	case temporary == node.ErrNoLeader || temporary == node.ErrNotReady:
		fail(ctx, fasthttp.StatusServiceUnavailable, err.Error())
	default:
		fail(ctx, fasthttp.StatusInternalServerError, err.Error())
	}
}

// send responds with JSON, which is indented if the request has the pretty parameter.
func send(ctx *fasthttp.RequestCtx, v any) {
	body, err := json.Marshal(v)
	if ctx.QueryArgs().Has("pretty") && err == nil {
		body, err = json.MarshalIndent(v, "", "    ")
		body = append(body, '\n')
	}
	if err != nil {
		fail(ctx, fasthttp.StatusInternalServerError, err.Error())
		return
	}
	ctx.Response.Header.SetContentType("application/json")
	ctx.Response.Header.Set("X-Consul-Default-Acl-Policy", "allow")
	ctx.Response.SetBody(body)
}

func formatID(id uint64) string { return fmt.Sprintf("%016x", id) }
