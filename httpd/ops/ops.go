package ops

import (
	"fmt"
	"runtime"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// Config configures the optional metrics and profiling endpoints.
type Config struct {
	// Metrics serves /metrics, and Pprof serves /debug/pprof/. If a handler is nil, its path returns 404.
	Metrics, Pprof fasthttp.RequestHandler
	// ClientMetrics serves /metrics and /debug/vars on the client port as well.
	ClientMetrics bool
	// EtcdMetricsPort makes the operations port like etcd's metrics port, which operators expose to the network: it
	// serves nothing under /debug, and /readyz has etcd's response format instead of Antfly's.
	EtcdMetricsPort bool
}

// Reader reports whether reads can be served. [node.Member] and the client agent implement it.
type Reader interface {
	// CheckQuorumRead returns nil if a linearizable read succeeds.
	CheckQuorumRead() error
	// CheckLocalRead returns nil if a serializable read can be served.
	CheckLocalRead() error
}

type handler struct {
	node        *node.Node
	agent       Reader
	cfg         Config
	stateHashes *fair.Queue
}

// API returns the routes of the operations port for a node, and those of them that etcd also serves on its client port.
// The health checks query agent while the node has no member.
func API(n *node.Node, agent Reader, cfg Config) *httpd.API {
	h := handler{node: n, agent: agent, cfg: cfg, stateHashes: httpd.NewQueue()}
	publicRoute := func(path string, serve httpd.Handler) httpd.Route {
		return httpd.Route{Path: path, Read: node.Public, Write: node.Public, Local: httpd.AllStates, Serve: serve}
	}
	publicSubtree := func(path string, serve httpd.Handler) httpd.Route {
		route := publicRoute(path, serve)
		route.Subtree = true
		return route
	}

	health := publicRoute("/health", h.serveHealth)
	livez := publicSubtree("/livez", serveChecks(liveness))
	readyz := publicSubtree("/readyz", serveChecks(h.readiness()))
	health.SkipsAdmission = true
	livez.SkipsAdmission = true
	readyz.SkipsAdmission = true
	metrics := publicRoute("/metrics", oneAtATime(cfg.Metrics, "GET", "HEAD"))
	profiles := oneAtATime(cfg.Pprof, "GET", "HEAD", "POST") // "go tool pprof" posts addresses to /debug/pprof/symbol

	api := &httpd.API{
		Routes: []httpd.Route{
			health, livez, readyz,
			{Path: "/debug/pprof", Subtree: true, Read: node.Root, Write: node.Root, Serve: profiles},
		},
		OpsRoutes: []httpd.Route{
			publicRoute("/healthz", serveLiveness),
			publicRoute("/readyz", h.serveReadiness),
			health, livez, readyz, metrics,
		},
		Deny: func(ctx *fasthttp.RequestCtx, _ *httpd.Request, status int) {
			httpd.Error(ctx, status, "profiles require the root role")
		},
	}
	if !cfg.EtcdMetricsPort {
		api.OpsRoutes = append(api.OpsRoutes, publicRoute("/debug/kernel", h.serveHashes),
			publicSubtree("/debug/pprof", profiles))
	}
	if cfg.ClientMetrics {
		api.Routes = append(api.Routes, metrics, publicRoute("/debug/vars", oneAtATime(serveVariables, "GET", "HEAD")))
	}
	return api
}

// oneAtATime runs an expensive handler, which may be nil, for one request at a time. It allows only the given methods.
func oneAtATime(serve fasthttp.RequestHandler, methods ...string) httpd.Handler {
	queue := httpd.NewQueue()
	return func(ctx *fasthttp.RequestCtx, r *httpd.Request) {
		if serve == nil {
			httpd.NotFound(ctx)
			return
		}
		if !httpd.Allows(ctx, methods...) || !r.AwaitTurn(ctx, queue) {
			return
		}
		defer queue.Release()
		serve(ctx)
	}
}

// serveVariables responds like package expvar, but omits the command line, which may contain secrets.
func serveVariables(ctx *fasthttp.RequestCtx) {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	httpd.SendJSON(ctx, fasthttp.StatusOK, map[string]any{"memstats": &stats})
}

// serveHashes returns the hashes of the state at a log index, or of the current state. At the same index, all members
// must have the same history hash.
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
	indexText := string(ctx.QueryArgs().Peek("index"))
	index, err := strconv.ParseUint(indexText, 10, 64)
	if err != nil || index == 0 {
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf("invalid index %q: must be a positive integer", indexText))
		return
	}
	history, ok := r.Member.HistoryHash(kernel.LogIndex(index))
	if !ok {
		sendMessage(ctx, fasthttp.StatusNotFound, fmt.Sprintf(
			"no hash for index %d: the applied index is %d, and hashes are retained only for the last 4096 command entries",
			index, applied))
		return
	}
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	ctx.Response.SetBodyString(fmt.Sprintf(`{"index":%d,"history_hash":"%016x","applied":%d}`+"\n", history.Index,
		history.Hash, applied))
}

// hashPauseFactor is the pause after hashing the state, as a multiple of the time that the hashing took. The request needs
// no credentials, so it may use at most a quarter of a CPU.
const hashPauseFactor = 3

// sendCurrentHashes responds with the history hash and the hash of the whole current state. Hashing the state is
// expensive, so requests take turns.
func (h handler) sendCurrentHashes(ctx *fasthttp.RequestCtx, r *httpd.Request, applied kernel.LogIndex) {
	if !r.AwaitTurn(ctx, h.stateHashes) {
		return
	}
	began := time.Now()
	defer func() { time.AfterFunc(hashPauseFactor*time.Since(began), h.stateHashes.Release) }()
	stateHash, history, err := r.Member.StateHash()
	if err != nil {
		sendMessage(ctx, fasthttp.StatusServiceUnavailable, err.Error())
		return
	}
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	ctx.Response.SetBodyString(fmt.Sprintf(`{"index":%d,"history_hash":"%016x","state_hash":%q,"applied":%d}`+"\n",
		history.Index, history.Hash, stateHash, max(applied, history.Index)))
}

func sendMessage(ctx *fasthttp.RequestCtx, status int, text string) {
	httpd.SendJSON(ctx, status, map[string]string{"message": text})
}
