package httpd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/httpd/proxy"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

const (
	// ForwardTimeout limits how long a client agent looks for a member that accepts a request. It is slightly longer
	// than the time after which a leaderless member responds with an error.
	ForwardTimeout = 7 * time.Second
	// authorizeTimeout limits how long a client agent waits for a member to authorize a request.
	authorizeTimeout = 4 * time.Second
	// upstreamCheckTimeout limits a client agent's readiness check. It covers the round trips to a member and that
	// member's quorum read. A member on a very slow disk allows itself longer.
	upstreamCheckTimeout = 5 * time.Second
	// proxyRetryPause is the pause before a request that no member has accepted is retried.
	proxyRetryPause = 20 * time.Millisecond
	// MaxProxied limits the requests that a member proxies concurrently. Further requests wait.
	MaxProxied = 256
)

// Read-only endpoints that a client agent uses to probe a member or to check a client's permission.
const (
	versionProbe = "/version"
	healthProbe  = "/health"
	anyUserProbe = "/api/v1/status"
	rootProbe    = "/v1/agent/self"
)

// forwarder sends the requests of clients to other members. A client agent forwards nearly all requests, and a member
// proxies them until it has caught up after its start.
type forwarder struct {
	node     *node.Node
	conns    *connections
	networks proxy.Networks
	// client returns the proxy client. It must not be called before the node has started, because the client's limits
	// depend on the kind of node.
	client func() *proxy.Client
}

func newForwarder(n *node.Node, conns *connections, networks proxy.Networks) *forwarder {
	f := &forwarder{
		node:     n,
		conns:    conns,
		networks: networks,
	}
	f.client = sync.OnceValue(func() *proxy.Client {
		cfg := proxy.Config{Networks: networks, MaxRequests: f.limit(), PieceTimeout: conns.limits.WriteTimeout}
		// Allow for the other member's full request timeout, plus time to deliver the response.
		cfg.MaxPerOrigin = (f.limit() + 1) / 2
		cfg.ResponseHeaderTimeout = n.RequestTimeout() + time.Second
		if n.State() == node.ClientAgent {
			cfg.MaxPerOrigin = f.limit()
			cfg.ResponseHeaderTimeout = ForwardTimeout + time.Second
		}
		return proxy.New(cfg)
	})
	return f
}

// limit returns the maximum number of concurrent proxied requests. For a member this is MaxProxied, or less if the file
// descriptor limit is low. A client agent allows one per client connection, because a lower limit would let one
// client's slow requests block all others.
func (f *forwarder) limit() int {
	if f.node.State() == node.ClientAgent {
		return f.conns.limits.MaxConns
	}
	return min(f.conns.limits.MaxConns/8+1, MaxProxied)
}

func (f *forwarder) load() node.Gauge {
	g := node.Gauge{Limit: uint64(f.limit())}
	if f.node.State() != node.Starting {
		g.Now = uint64(f.client().Inflight())
	}
	return g
}

func (f *forwarder) close() {
	if f.node.State() != node.Starting {
		f.client().Close()
	}
}

// agentRequest builds the request to forward for r's client. Only members of the agent's cluster accept it.
func (r *Request) agentRequest(h *fasthttp.RequestHeader, uri []byte) *proxy.Request {
	return &proxy.Request{
		Header: h, URI: uri, Sender: proxy.AgentSender, Cluster: FormatIdentity(r.server.node.Upstream().FoundCluster()),
		OverTLS: r.overTLS(), Origin: r.client.Host,
	}
}

// Forward sends a request from a client agent to a member and relays the response. It retries until a member accepts
// the request, so clients do not notice when a member stops.
func (r *Request) Forward(ctx *fasthttp.RequestCtx) {
	r.forwarded = true
	if r.server.isUpload(r.Header) {
		r.forwardUpload(ctx)
		return
	}
	f := r.server.forwarder
	upstream := r.server.node.Upstream()
	out := r.agentRequest(r.Header, r.Header.RequestURI())
	out.Body = ctx.Request.Body()
	work, stop := r.Context(ctx)
	defer stop()
	if r.isSlow(ctx) { // connections to a frozen member stay open, so only the member list reveals the failure
		out.KeepWaiting = func(server string) bool { return work.Err() == nil && upstream.ServerRuns(server) }
	}
	limited, cancel := context.WithTimeout(work, ForwardTimeout)
	defer cancel()
	for began := time.Now(); ; {
		urls := upstream.ServerURLs()
		resp, err := f.client().Do(limited, urls, out)
		if err == nil {
			err = r.CopyResponse(ctx, resp)
		}
		switch {
		case err == nil:
		case !errors.Is(err, proxy.ErrNoMember):
			r.fail(ctx, fasthttp.StatusInternalServerError, node.ErrUnknown.Error())
		case errors.Is(err, proxy.ErrClearText):
			r.unavailable(ctx, err.Error())
		case len(urls) == 0:
			r.unavailable(ctx, f.node.UnavailableReason())
		case limited.Err() != nil || f.conns.stopping():
			r.unavailable(ctx, node.ErrNoLeader.Error())
		default:
			// Back off so that waiting requests do not flood starting members.
			time.Sleep(max(proxyRetryPause, time.Since(began)/16))
			continue
		}
		return
	}
}

// probe sends a read from a client agent to any member, and returns the status of the response.
func (f *forwarder) probe(out *proxy.Request, timeout time.Duration) (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	resp, err := f.client().Do(ctx, f.node.Upstream().ServerURLs(), out)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	return resp.StatusCode, nil
}

// CheckUpstream returns nil if a client agent reaches a member that can serve a linearizable read.
func (r *Request) CheckUpstream() error {
	out := r.agentRequest(new(fasthttp.RequestHeader), []byte(healthProbe))
	// The probe contains no client data.
	out.OverTLS = false
	out.Origin = ""
	status, err := r.server.forwarder.probe(out, upstreamCheckTimeout)
	if err == nil && status != fasthttp.StatusOK {
		return fmt.Errorf("member health check failed with status %d", status)
	}
	return err
}

// authorize checks a request that is addressed to the client agent itself. An agent stores no users, so it sends the
// credentials to a member in a read that requires the same permission. If no member is reachable and the agent has
// never seen authentication enabled, it accepts requests from its own host so that an operator can join it to a
// cluster.
func (f *forwarder) authorize(r *Request, need node.Permission, upstream node.Upstream) error {
	path := map[node.Permission]string{node.AnyUser: anyUserProbe, node.Root: rootProbe, node.Joining: rootProbe}[need]
	if path == "" {
		return node.ErrForbidden
	}
	var h fasthttp.RequestHeader
	if authorization := r.authorization(); len(authorization) > 0 {
		h.SetCanonical(headerAuthorization, authorization)
	}
	switch status, err := f.probe(r.agentRequest(&h, []byte(path)), authorizeTimeout); {
	case status == fasthttp.StatusOK:
		return nil
	case status == fasthttp.StatusUnauthorized || status == fasthttp.StatusForbidden:
		return node.ErrUnauthenticated
	case err == nil:
		return node.ErrNotCaughtUp
	case !upstream.ClusterRequiresAuth() && (need == node.AnyUser || isSameHost(r.conn)):
		return nil
	case len(upstream.ServerURLs()) == 0:
		return fmt.Errorf("%w: %s", node.ErrAccessUnknown, f.node.UnavailableReason())
	default:
		return fmt.Errorf("%w: %s", node.ErrAccessUnknown, err.Error())
	}
}
