package httpd

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/proxy"
	"holdfast/node/cluster"
	"holdfast/node/replica"
)

// passTime limits how long a client agent looks for a server that accepts a request. It is a little more
// than the time in which a server answers without a leader.
const passTime = 7 * time.Second

// newPassClient returns the client with which a client agent asks the servers.
func (s *Server) newPassClient() *proxy.Client {
	return proxy.New(proxy.Config{
		Networks: s.networks, MaxRequests: s.limits.MaxConns, MaxPerOrigin: s.limits.MaxConns,
		PieceTimeout: s.limits.WriteTimeout, ResponseHeaderTimeout: passTime + time.Second,
	})
}

// agentRequest returns a request of a client agent, which only servers of the agent's current cluster accept. ctx is the
// client's request, or nil if there is none.
func agentRequest(ctx *fasthttp.RequestCtx, a *cluster.Agent, h *fasthttp.RequestHeader, uri []byte) *proxy.Request {
	r := &proxy.Request{Header: h, URI: uri, Sender: proxy.AgentSender, Cluster: formatIdentity(a.FoundCluster())}
	if ctx != nil {
		r.OverTLS, r.Origin = overTLS(ctx), clientOf(ctx).Host
	}
	return r
}

// passOn answers a request of a client agent's client with the response of a server. While no server
// accepts the request, it tries again, so that clients do not notice that a server stops.
func (s *Server) passOn(ctx *fasthttp.RequestCtx, x *requestState, a *cluster.Agent) {
	if w := s.passedWatchOf(ctx, x, a); w != nil {
		s.passWatch(ctx, w)
		return
	}
	if isUpload(&ctx.Request.Header) {
		s.passUpload(ctx, a)
		return
	}
	s.passURI(ctx, a, ctx.Request.Header.RequestURI())
}

// takesLong reports whether a server answers a request only when it has read or written backups.
func takesLong(ctx *fasthttp.RequestCtx) bool {
	path := ctx.Path()
	return isAntfly(path) && (ctx.IsPost() || bytes.HasSuffix(path, []byte("/backups")) || ctx.IsDelete() && bytes.HasSuffix(path, []byte("/restore")))
}

// passURI is passOn for a request with a short answer. It asks the servers for uri.
func (s *Server) passURI(ctx *fasthttp.RequestCtx, a *cluster.Agent, uri []byte) {
	r := agentRequest(ctx, a, &ctx.Request.Header, uri)
	r.Body = ctx.Request.Body()
	work := context.Background()
	if takesLong(ctx) {
		var stop func()
		work, stop = whileConnected(ctx)
		defer stop()
		// The kernel of a frozen server keeps its connections open. Only the list of servers shows that it has failed.
		r.KeepWaiting = func(server string) bool { return work.Err() == nil && a.ServerRuns(server) }
	}
	limited, cancel := context.WithTimeout(work, passTime)
	defer cancel()
	for began := time.Now(); ; {
		urls := a.ServerURLs()
		resp, err := s.proxyClient.Do(limited, urls, r)
		if err == nil {
			err = s.copyResponse(ctx, resp)
		}
		switch {
		case err == nil:
			return
		case !errors.Is(err, proxy.ErrNoMember):
			unavailable(ctx, replica.ErrUnknown.Error())
			ctx.SetStatusCode(fasthttp.StatusInternalServerError)
			return
		case errors.Is(err, proxy.ErrClearText):
			unavailable(ctx, err.Error())
			return
		case len(urls) == 0:
			unavailable(ctx, a.Lacks())
			return
		case limited.Err() != nil || s.stopping():
			unavailable(ctx, replica.ErrNoLeader.Error())
			return
		}
		time.Sleep(max(proxyRetryPause, time.Since(began)/16)) // many waiting requests must not flood servers that are starting
	}
}
