package agent

import (
	"context"
	"errors"
	"strings"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

const forceLeavePath = "/v1/agent/force-leave/"

// Serve implements httpd.Agent.
func (a *Agent) Serve(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	serve := a.localHandler(ctx, r)
	if serve == nil {
		a.proxy(ctx, r) // the member authorizes the request
		return
	}
	r.AuthorizeAndServe(ctx, a, serve)
}

// localHandler is the agent's route table. It returns the handler for a request that the agent authorizes itself, or
// nil for a request that is left to a member. TestClientAgentTableMatchesMountedRoutes checks that the paths exist.
func (a *Agent) localHandler(ctx *fasthttp.RequestCtx, r *httpd.Request) httpd.Handler {
	if r.Route == nil {
		return nil
	}
	switch r.Route.Path {
	case "/health", "/livez", "/readyz", "/metrics", "/debug/vars", "/debug/pprof", "/ui", "/openapi.yaml":
		return r.Route.Serve
	case "/v3", "/v3beta": // the gateway converts the request to a call for ProxyCall
		return r.Route.Serve
	case "/v1/agent", "/v1/agent/join":
		nodeName, isForceLeave := strings.CutPrefix(string(r.Path), forceLeavePath)
		if isForceLeave && nodeName != "" && ctx.IsPut() {
			return a.forceLeave
		}
		return r.Route.Serve
	case "/api/v1/status", "/db/v1/status":
		if ctx.QueryArgs().GetBool("fresh") {
			return a.proxy
		}
		return r.Route.Serve
	case "/":
		if httpd.IsNavigation(r.Header) { // redirected to the console
			return r.Route.Serve
		}
	}
	return nil
}

// forceLeave requests the removal of a node from a member. If that succeeds and the request has the "prune" parameter, it also
// removes the node from the agent's own list, where it may already be missing.
func (a *Agent) forceLeave(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	a.proxy(ctx, r)
	prune := ctx.QueryArgs().Has("prune")
	if ctx.Response.StatusCode() != fasthttp.StatusOK || !prune {
		return
	}
	name := string(r.Path[len(forceLeavePath):])
	err := a.node.ForceLeave(context.Background(), r.Caller(), name, prune)
	if err != nil && !errors.Is(err, node.ErrNoNode) {
		r.Fail(ctx, fasthttp.StatusInternalServerError,
			"the node was removed from the cluster, but this client agent failed to update its local member list: "+
				err.Error())
	}
}
