package consul

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/node/cluster"
	"holdfast/node/replica"
)

// Prefixes of the paths that this package answers.
const (
	AgentPrefix    = "/v1/agent"
	StatusPrefix   = "/v1/status"
	OperatorPrefix = "/v1/operator"
)

// Paths below AgentPrefix. The address or the name of a node follows JoinPath and ForceLeavePath.
const (
	SelfPath       = AgentPrefix + "/self"
	JoinPath       = AgentPrefix + "/join"
	LeavePath      = AgentPrefix + "/leave"
	ForceLeavePath = AgentPrefix + "/force-leave"
)

// PermissionDenied is the body of a 403 response.
const PermissionDenied = "Permission denied: this operation requires a user or token with the root role"

const typeText = "text/plain; charset=utf-8"

// Handler answers requests for one node. Its methods may be called from any goroutine.
type Handler struct {
	// Agent is this node's part in the cluster.
	Agent *cluster.Agent
	// Credential returns the credentials of a request to join.
	Credential func(*fasthttp.RequestCtx) cluster.Credential
	// Version and Revision are those of the program.
	Version, Revision string
}

// endpoint is a path with its only method. With an argument, the rest of the path is passed.
type endpoint struct {
	method, path string
	argument     bool
	serve        func(h *Handler, work context.Context, ctx *fasthttp.RequestCtx, argument string)
}

var endpoints = []endpoint{
	{"GET", SelfPath, false, (*Handler).self},
	{"GET", "/v1/agent/members", false, (*Handler).members},
	{"GET", "/v1/agent/metrics", false, (*Handler).metrics},
	{"PUT", JoinPath + "/", true, (*Handler).join},
	{"PUT", LeavePath, false, (*Handler).leave},
	{"PUT", ForceLeavePath + "/", true, (*Handler).forceLeave},
	{"GET", "/v1/status/leader", false, (*Handler).leader},
	{"GET", "/v1/status/peers", false, (*Handler).peers},
	{"GET", "/v1/operator/raft/configuration", false, (*Handler).configuration},
	{"POST", "/v1/operator/raft/transfer-leader", false, (*Handler).transfer},
	{"DELETE", "/v1/operator/raft/peer", false, (*Handler).removePeer},
	{"GET", "/v1/operator/autopilot/health", false, (*Handler).health},
}

// Serve serves one request. work carries the caller's permission: see [replica.WithPermission].
func (h *Handler) Serve(work context.Context, ctx *fasthttp.RequestCtx) {
	path := string(ctx.Path())
	if h.OtherDatacenter(ctx.QueryArgs()) {
		fail(ctx, fasthttp.StatusInternalServerError, "No path to datacenter")
		return
	}
	for _, e := range endpoints {
		argument, matches := strings.CutPrefix(path, e.path)
		if !matches || (argument != "") != e.argument {
			continue
		}
		if method := string(ctx.Method()); method != e.method {
			ctx.Response.Header.Set("Allow", "OPTIONS,"+e.method)
			fail(ctx, fasthttp.StatusMethodNotAllowed, "method "+method+" not allowed")
			return
		}
		if len(ctx.QueryArgs().Peek("filter")) > 0 {
			fail(ctx, fasthttp.StatusNotImplemented, "Holdfast does not implement Consul's filter parameter; filter the result in the client")
			return
		}
		e.serve(h, work, ctx, argument)
		return
	}
	NotImplemented(ctx)
}

// families are the first elements below /v1 of the paths in Consul's HTTP API.
var families = strings.Fields(`acl agent catalog config connect coordinate discovery-chain event exported-services health
	imported-services internal kv namespace namespaces operator partition partitions peering peerings query session status txn`)

// IsPath reports whether a path belongs to Consul's HTTP API, whether Holdfast implements it or not.
func IsPath(path string) bool {
	rest, ok := strings.CutPrefix(path, "/v1/")
	family, _, _ := strings.Cut(rest, "/")
	return ok && slices.Contains(families, family)
}

// NotImplemented responds with 501. Consul's clients would take a 404 for an empty result.
func NotImplemented(ctx *fasthttp.RequestCtx) {
	fail(ctx, fasthttp.StatusNotImplemented, "Holdfast implements only the membership, Raft and snapshot endpoints of Consul's API; for keys, use etcd's v2 API at /v2/keys (see docs/http-api.md)")
}

// OtherDatacenter reports whether a request is for another datacenter than ours, to which there is no path.
// A nil Handler is in the default datacenter.
func (h *Handler) OtherDatacenter(query *fasthttp.Args) bool {
	dc := string(query.Peek("dc"))
	if h == nil {
		return dc != "" && dc != cluster.DefaultDatacenter
	}
	return dc != "" && !strings.EqualFold(dc, h.Agent.Datacenter())
}

// NotFound answers a path that does not exist.
func NotFound(ctx *fasthttp.RequestCtx) {
	fail(ctx, fasthttp.StatusNotFound, "Invalid URL path: not a recognized HTTP API endpoint")
}

// fail answers with an error, as Consul does: the bare text.
func fail(ctx *fasthttp.RequestCtx, status int, text string) {
	ctx.Response.Header.SetContentType(typeText)
	ctx.SetStatusCode(status)
	ctx.Response.SetBodyString(text)
}

// failWith answers with the status of an error.
func failWith(ctx *fasthttp.RequestCtx, err error) {
	if errors.Is(err, replica.ErrForbidden) {
		fail(ctx, fasthttp.StatusForbidden, PermissionDenied)
		return
	}
	status := fasthttp.StatusInternalServerError
	// 503 means that nothing was done, and ErrUnknown may wrap the other two.
	if !errors.Is(err, replica.ErrUnknown) && (errors.Is(err, replica.ErrNoLeader) || errors.Is(err, replica.ErrNotReady)) {
		status = fasthttp.StatusServiceUnavailable
	}
	if errors.Is(err, cluster.ErrNoConsent) {
		status = fasthttp.StatusForbidden
	}
	fail(ctx, status, err.Error())
}

// send answers with JSON, indented if the client asks for that.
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

// replica returns this node's replica. Without one it answers that there is none.
func (h *Handler) replica(ctx *fasthttp.RequestCtx) *replica.Replica {
	if m := h.Agent.Member(); m != nil {
		return m.Replica()
	}
	fail(ctx, fasthttp.StatusServiceUnavailable, "No cluster leader: this server is "+cluster.NoCluster)
	return nil
}

func formatID(id uint64) string { return fmt.Sprintf("%016x", id) }
