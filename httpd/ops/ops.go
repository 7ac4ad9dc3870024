package ops

import (
	"fmt"
	"strconv"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/transport/fair"
)

// Config configures the optional metrics and profiling endpoints.
type Config struct {
	// Metrics serves /metrics, and Pprof serves /debug/pprof/. If a handler is nil, its path returns 404.
	Metrics, Pprof fasthttp.RequestHandler
	// ClientMetrics serves /metrics on the client port as well.
	ClientMetrics bool
}

type handler struct {
	node        *node.Node
	stateHashes *fair.Queue
}

// API returns the routes of the operations port for a node.
func API(n *node.Node, cfg Config) *httpd.API {
	h := handler{n, httpd.NewQueue()}
	metrics := httpd.Route{Path: "/metrics", Read: node.Public, Write: node.Public, Serve: queued(cfg.Metrics), Local: httpd.AllStates}
	api := &httpd.API{OpsRoutes: []httpd.Route{
		{Path: "/healthz", Read: node.Public, Serve: serveLiveness},
		{Path: "/livez", Read: node.Public, Serve: serveLiveness}, // etcd serves this and /health at --listen-metrics-urls
		{Path: "/health", Read: node.Public, Serve: h.serveHealth},
		{Path: "/readyz", Read: node.Public, Serve: h.serveReadiness},
		metrics,
		{Path: "/debug/kernel", Read: node.Public, Serve: h.serveHashes},
		{Path: "/debug/pprof", Subtree: true, Read: node.Public, Serve: queued(cfg.Pprof)},
	}}
	if cfg.ClientMetrics {
		api.Routes = []httpd.Route{metrics}
	}
	return api
}

// queued runs an expensive handler, which may be nil, for one request at a time.
func queued(serve fasthttp.RequestHandler) httpd.Handler {
	queue := httpd.NewQueue()
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		if serve == nil {
			httpd.NotFound(ctx)
		} else if httpd.Allows(ctx, "GET", "HEAD") && r.AwaitTurn(ctx, queue) {
			defer queue.Release()
			serve(ctx)
		}
	}
}

// serveLiveness responds with 200, or with 503 once the member is stopping.
func serveLiveness(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if r.Member != nil {
		select {
		case <-r.Member.Stopped():
			httpd.Error(ctx, fasthttp.StatusServiceUnavailable, "stopping")
			return
		default:
		}
	}
	httpd.SendText(ctx, fasthttp.StatusOK, "ok\n")
}

// checkReady returns nil if this node can serve reads and writes. A member must also be a voter.
func (h handler) checkReady(r *httpd.Request) error {
	if err := h.node.CheckReady(); err != nil || h.node.State() != node.ClientAgent {
		return err
	}
	return r.CheckUpstream()
}

func (h handler) serveReadiness(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if err := h.checkReady(r); err != nil {
		httpd.Error(ctx, fasthttp.StatusServiceUnavailable, "not ready: "+err.Error())
		return
	}
	httpd.SendText(ctx, fasthttp.StatusOK, "ready\n")
}

// serveHealth is /readyz in the format of etcd's /health. With serializable=true, which liveness probes send, it needs no quorum.
func (h handler) serveHealth(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !ctx.QueryArgs().GetBool("serializable") && h.checkReady(r) != nil {
		httpd.SendText(ctx, fasthttp.StatusServiceUnavailable, `{"health":"false"}`)
		return
	}
	httpd.SendText(ctx, fasthttp.StatusOK, `{"health":"true"}`)
}

// serveHashes returns the hashes of the state at a log index, or of the current state. At the same index, all members must
// have the same history hash.
func (h handler) serveHashes(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if r.Member == nil {
		health := h.node.Health()
		httpd.Error(ctx, fasthttp.StatusServiceUnavailable, "the store is not available: "+health.Message())
		return
	}
	applied := r.Member.Status().Applied
	if !ctx.QueryArgs().Has("index") {
		h.sendCurrentHashes(ctx, r, applied)
		return
	}
	text := string(ctx.QueryArgs().Peek("index"))
	index, err := strconv.ParseUint(text, 10, 64)
	if err != nil || index == 0 {
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf("invalid index %q: must be a positive integer", text))
		return
	}
	hashes, ok := r.Member.HistoryHash(kernel.LogIndex(index))
	if !ok {
		sendMessage(ctx, fasthttp.StatusNotFound, fmt.Sprintf(
			"no hash for index %d: the applied index is %d, and hashes are retained only for the last 4096 command entries", index, applied))
		return
	}
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	ctx.Response.SetBodyString(fmt.Sprintf(`{"index":%d,"history_hash":"%016x","applied":%d}`+"\n", hashes.Index, hashes.Hash, applied))
}

func (h handler) sendCurrentHashes(ctx *fasthttp.RequestCtx, r *httpd.Request, applied kernel.LogIndex) {
	if !r.AwaitTurn(ctx, h.stateHashes) {
		return
	}
	defer h.stateHashes.Release()
	state, hashes := r.Member.StateHash()
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	ctx.Response.SetBodyString(fmt.Sprintf(`{"index":%d,"history_hash":"%016x","state_hash":%q,"applied":%d}`+"\n",
		hashes.Index, hashes.Hash, state, max(applied, hashes.Index)))
}

func sendMessage(ctx *fasthttp.RequestCtx, status int, text string) {
	httpd.SendJSON(ctx, status, map[string]string{"message": text})
}
