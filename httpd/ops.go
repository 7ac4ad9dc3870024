package httpd

import (
	"fmt"
	"strconv"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/transport/fair"
)

// HandleMetrics sets the handler of /metrics on the ops port (package httpd/metrics). Without it
// the path is not found. It must be called before ServeOps.
func (s *Server) HandleMetrics(handler fasthttp.RequestHandler) { s.metrics = handler }

// HandlePprof serves /debug/pprof/ on the ops port with handler. It must be called before ServeOps.
func (s *Server) HandlePprof(handler fasthttp.RequestHandler) {
	r, queue := route{path: "/debug/pprof", subtree: true, read: public}, newOpsQueue()
	r.serve = func(_ *Server, ctx *fasthttp.RequestCtx, _ *requestState) {
		if awaitTurn(ctx, queue) {
			defer queue.Release()
			handler(ctx)
		}
	}
	s.opsRoutes = append(s.opsRoutes, r)
}

// handleOps answers one request on the ops port: opsRoutes lists its paths.
func (s *Server) handleOps(ctx *fasthttp.RequestCtx) {
	if !ctx.IsGet() && !ctx.IsHead() {
		methodNotAllowed(ctx, "GET,HEAD")
		return
	}
	switch r := findRoute(s.opsRoutes, ctx.Path()); {
	case !s.browsers.acceptsHost(&ctx.Request.Header) && !overTLS(ctx):
		plainError(ctx, fasthttp.StatusMisdirectedRequest, hostRejectedText)
	case r == nil || r.read != public:
		notFound(ctx)
	default:
		r.serve(s, ctx, nil)
	}
}

// newOpsQueue returns the queue of an expensive request that needs no credentials. It occupies one CPU at most.
func newOpsQueue() *fair.Queue {
	return &fair.Queue{Running: 1, Waiting: maxQueued, WaitingPerClient: maxQueuedPerClient}
}

// awaitTurn acquires a turn in q, or responds with 503 and returns false.
func awaitTurn(ctx *fasthttp.RequestCtx, q *fair.Queue) bool {
	ok := q.Acquire(clientOf(ctx))
	if !ok {
		plainError(ctx, fasthttp.StatusServiceUnavailable, "too many concurrent requests for this path; try again later")
	}
	return ok
}

func (s *Server) serveMetrics(ctx *fasthttp.RequestCtx, _ *requestState) {
	switch {
	case s.metrics == nil:
		notFound(ctx)
	case !ctx.IsGet() && !ctx.IsHead():
		methodNotAllowed(ctx, "GET,HEAD")
	case awaitTurn(ctx, s.scrapes):
		defer s.scrapes.Release()
		s.metrics(ctx)
	}
}

// serveKernel returns the hashes of the state at a log index, or of the current state if none is
// given. At the same index all members must have the same history hash.
func (s *Server) serveKernel(ctx *fasthttp.RequestCtx, _ *requestState) {
	if !s.hasReplica.Load() {
		health := s.Health()
		plainError(ctx, fasthttp.StatusServiceUnavailable, "the store is not available: "+health.Message())
		return
	}
	applied := s.replica.Status().Applied
	if !ctx.QueryArgs().Has("index") {
		s.sendCurrentHashes(ctx, applied)
		return
	}
	text := string(ctx.QueryArgs().Peek("index"))
	index, err := strconv.ParseUint(text, 10, 64)
	if err != nil || index == 0 {
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf("invalid index %q: must be a positive integer", text))
		return
	}
	hashes, ok := s.replica.HistoryHashAt(kernel.LogIndex(index))
	if !ok {
		sendMessage(ctx, fasthttp.StatusNotFound, fmt.Sprintf(
			"no hash for index %d: the applied index is %d, and hashes are retained only for the last 4096 command entries", index, applied))
		return
	}
	ctx.Response.Header.SetContentType(typeJSON)
	ctx.Response.SetBodyString(fmt.Sprintf(`{"index":%d,"history_hash":"%016x","applied":%d}`+"\n", hashes.Index, hashes.Hash, applied))
}

func (s *Server) sendCurrentHashes(ctx *fasthttp.RequestCtx, applied kernel.LogIndex) {
	if !awaitTurn(ctx, s.stateHashes) {
		return
	}
	defer s.stateHashes.Release()
	state, at := s.replica.StateHash()
	hashes, ok := s.replica.HistoryHashAt(at)
	if !ok {
		sendMessage(ctx, fasthttp.StatusNotFound, fmt.Sprintf("the hash for index %d is no longer available; try again", at))
		return
	}
	ctx.Response.Header.SetContentType(typeJSON)
	ctx.Response.SetBodyString(fmt.Sprintf(`{"index":%d,"history_hash":"%016x","state_hash":%q,"applied":%d}`+"\n",
		hashes.Index, hashes.Hash, state, max(applied, at)))
}
