package httpd

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/antfly"
	"holdfast/httpd/consul"
	"holdfast/httpd/proxy"
	"holdfast/node/cluster"
	"holdfast/node/replica"
)

// SetAgent sets this node's part in its cluster, for Consul's API. It must be called before Serve.
func (s *Server) SetAgent(a *cluster.Agent) {
	if a.Self().Role == cluster.RoleClient {
		s.proxyClient = s.newPassClient()
	} else {
		s.bootstrap.Store(s.newBootstrap(a))
	}
	s.consul.Store(&consul.Handler{Agent: a, Credential: joinCredential, Version: s.build, Revision: s.revision})
	s.antfly.Store(&antfly.Handler{Agent: a, Secrets: s.secrets, Health: s.Health, Applied: s.applied, Backups: s.backups, Restores: s.restores})
}

// clientAgent returns this node if it is a client agent, and nil otherwise.
func (s *Server) clientAgent() *cluster.Agent {
	if h := s.consul.Load(); h != nil && h.Agent.Self().Role == cluster.RoleClient {
		return h.Agent
	}
	return nil
}

// kind returns what this node is as long as it has no replica.
func (s *Server) kind() nodeKinds {
	switch {
	case s.consul.Load() == nil:
		return startingNode
	case s.clientAgent() != nil:
		return clientAgent
	}
	return idleServer
}

// noCluster says why a node without a replica cannot serve a request.
func (s *Server) noCluster() string {
	if h := s.consul.Load(); h != nil {
		return h.Agent.Lacks()
	}
	return "this member is starting; try again"
}

// serveWithoutReplica handles a request that needs a member on a node that has none.
func (s *Server) serveWithoutReplica(ctx *fasthttp.RequestCtx, x *requestState) {
	if a := s.clientAgent(); a != nil {
		x.forwarded = true
		s.passOn(ctx, x, a)
		return
	}
	unavailable(ctx, s.noCluster())
}

// forceLeave lets a server remove a node. With prune this client agent forgets it, too: each node has a list of its own.
func (s *Server) forceLeave(ctx *fasthttp.RequestCtx, x *requestState, a *cluster.Agent) {
	s.passOn(ctx, x, a)
	if ctx.Response.StatusCode() != fasthttp.StatusOK || !ctx.QueryArgs().Has("prune") {
		return
	}
	name := strings.TrimPrefix(string(ctx.Path()), consul.ForceLeavePath+"/")
	if err := a.ForceLeave(context.Background(), name, true); err != nil && !errors.Is(err, cluster.ErrNoNode) {
		plainText(ctx, fasthttp.StatusInternalServerError, "the node was removed from the cluster, but this client agent failed to update its local member list: "+err.Error())
	}
}

// leaderPaths are those of Consul's paths that only the leader can answer.
var leaderPaths = []string{"/v1/operator/raft/transfer-leader", "/v1/operator/autopilot/health", "/v1/operator/raft/configuration"}

// serveConsul answers Consul's paths about nodes and raft.
func (s *Server) serveConsul(ctx *fasthttp.RequestCtx, x *requestState) {
	h := s.consul.Load()
	if h == nil {
		consul.NotFound(ctx)
		return
	}
	if a := s.clientAgent(); a != nil && isUnder(x.path, consul.ForceLeavePath) {
		s.forceLeave(ctx, x, a)
		return
	}
	var status replica.Status
	if x.replica != nil {
		status = x.replica.Status()
	}
	stale := ctx.QueryArgs().Has("stale")
	if slices.Contains(leaderPaths, strings.TrimSuffix(string(x.path), "/")) && status.LeaderID != status.ID && !stale {
		switch {
		case status.LeaderID == 0:
			unavailable(ctx, "No cluster leader")
		case proxy.IsProxied(&ctx.Request.Header):
			proxy.Refuse(ctx, replica.ErrNoLeader.Error())
		case s.proxyClient == nil || !s.proxy(ctx, x, ctx.Request.Header.RequestURI()):
			unavailable(ctx, "No cluster leader")
		}
		return
	}
	h.Serve(s.onBehalf(context.Background(), &ctx.Request.Header, x), ctx)
}

// serveAntfly answers Antfly's paths.
func (s *Server) serveAntfly(ctx *fasthttp.RequestCtx, x *requestState) {
	h := s.antfly.Load()
	if h == nil {
		antfly.Fail(ctx, fasthttp.StatusNotFound, "the agent API is not available on this server")
		return
	}
	work := context.Background()
	if takesLong(ctx) {
		var stop func()
		work, stop = whileConnected(ctx)
		defer stop()
	}
	h.Serve(s.onBehalf(work, &ctx.Request.Header, x), ctx)
}
