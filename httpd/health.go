package httpd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/antfly"
	"holdfast/kernel"
	"holdfast/node/cluster"
	"holdfast/node/replica"
)

// readTimeout limits the quorum read of /health, as in etcd, and that of /readyz.
const readTimeout = time.Second

// Health returns the health of the cluster, as this node knows it. It also does so while the node starts,
// and without a cluster.
func (s *Server) Health() replica.Health {
	switch h := s.consul.Load(); {
	case h != nil:
		return h.Agent.Health()
	case s.hasReplica.Load():
		return s.replica.Health()
	}
	return replica.UnknownHealth("this member is starting and is still loading its snapshot and log")
}

// applied returns what this member has applied, nil as long as it has no replica.
func (s *Server) applied() *kernel.View {
	if !s.hasReplica.Load() {
		return nil
	}
	return s.replica.Applied()
}

// serveStatus answers Antfly's status, which needs neither a leader nor a cluster.
// With fresh=true, a member has the leader confirm all members.
func (s *Server) serveStatus(ctx *fasthttp.RequestCtx, x *requestState) {
	h := antfly.Handler{Health: s.Health, Applied: s.applied}
	switch {
	case !ctx.QueryArgs().GetBool("fresh"):
	case x.replica != nil:
		h.Health = x.replica.FreshHealth
	case s.clientAgent() != nil:
		s.serveWithoutReplica(ctx, x)
		return
	}
	h.Serve(context.Background(), ctx)
}

// serveHealthz answers 200 until the member begins to stop.
func (s *Server) serveHealthz(ctx *fasthttp.RequestCtx, _ *requestState) {
	if s.hasReplica.Load() {
		select {
		case <-s.replica.Done():
			plainError(ctx, fasthttp.StatusServiceUnavailable, "stopping")
			return
		default:
		}
	}
	ctx.Response.Header.SetContentType(typeText)
	ctx.Response.SetBodyString("ok\n")
}

// serveReadyz answers 200 while this node serves reads and writes, and on a member only once it votes.
func (s *Server) serveReadyz(ctx *fasthttp.RequestCtx, _ *requestState) {
	if reason := s.whyNotReady(); reason != "" {
		plainError(ctx, fasthttp.StatusServiceUnavailable, "not ready: "+reason)
		return
	}
	ctx.Response.Header.SetContentType(typeText)
	ctx.Response.SetBodyString("ready\n")
}

// serveOpsHealth is /readyz in the format of etcd's /health. With serializable=true, which liveness probes send, it
// needs no quorum.
func (s *Server) serveOpsHealth(ctx *fasthttp.RequestCtx, _ *requestState) {
	ctx.Response.Header.SetContentType(typeText)
	ctx.Response.SetBodyString(`{"health":"true"}`)
	if !ctx.QueryArgs().GetBool("serializable") && s.whyNotReady() != "" {
		ctx.SetStatusCode(fasthttp.StatusServiceUnavailable)
		ctx.Response.SetBodyString(`{"health":"false"}`)
	}
}

// whyNotReady returns "" if this node serves reads and writes and, if it is a member, votes. It tries to read, because the
// health alone does not say whether reads succeed here.
func (s *Server) whyNotReady() string {
	health := s.Health()
	if !health.Serves() {
		return health.Message()
	}
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	err := replica.ErrNotReady // it has started, and is about to be served
	if s.hasReplica.Load() {
		if _, err = s.replica.Linearizable(ctx); err == nil {
			err = s.replica.CheckVoter(&health)
		}
	} else if a := s.clientAgent(); a != nil {
		err = s.readFromServers(ctx, a)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// readFromServers makes one of the servers of a client agent read.
func (s *Server) readFromServers(ctx context.Context, a *cluster.Agent) error {
	var h fasthttp.RequestHeader
	h.SetMethod(fasthttp.MethodGet)
	resp, err := s.proxyClient.Do(ctx, a.ServerURLs(), agentRequest(nil, a, &h, []byte("/health")))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != fasthttp.StatusOK {
		return fmt.Errorf("member health check failed with status %d", resp.StatusCode)
	}
	return nil
}

// serveHealth reports whether this member can serve a linearizable read now, and has the same state
// as the other members. It is etcd's.
func (s *Server) serveHealth(ctx *fasthttp.RequestCtx, _ *requestState) {
	if !ctx.IsGet() {
		methodNotAllowed(ctx, "GET")
		return
	}
	ctx.Response.Header.SetContentType(typeText)
	limited, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	_, err := s.replica.Linearizable(limited)
	if errors.Is(err, replica.ErrNotReady) && s.replica.WaitReady(readTimeout) {
		_, err = s.replica.Linearizable(limited)
	}
	if err != nil || s.replica.Status().Diverged {
		ctx.SetStatusCode(fasthttp.StatusServiceUnavailable)
		ctx.Response.SetBodyString(`{"health":"false"}`)
		return
	}
	ctx.Response.SetBodyString(`{"health":"true"}`)
}
