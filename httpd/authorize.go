package httpd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/antfly"
	"holdfast/httpd/consul"
	"holdfast/httpd/credentials"
	"holdfast/httpd/proxy"
	"holdfast/httpd/redis"
	"holdfast/kernel"
	"holdfast/node/cluster"
	"holdfast/node/replica"
	"holdfast/transport/fair"
)

// decision is the result of authorizing a request. The zero value denies.
type decision uint8

const (
	accessUnknown    decision = iota // this node cannot tell which permissions are in effect
	unauthenticated                  // the credentials are missing or wrong
	forbidden                        // the user lacks the permission
	tooManyPasswords                 // the password could not be checked
	allowed
)

// caller is the sender of a request. Unlike the request, it stays valid after the handler has returned.
type caller struct {
	authorization []byte // nil without credentials
	certified     string // see requestState
	client        fair.Client
}

func newCaller(h *fasthttp.RequestHeader, x *requestState) caller {
	return caller{bytes.Clone(authorizationOf(h, x)), x.certified, x.client}
}

// identify authenticates a caller. As in etcd, a certificate counts only without other credentials, and it is a guest's
// unless a user has its name.
func (s *Server) identify(a *kernel.Access, c caller) (credentials.Identity, error) {
	if len(c.authorization) > 0 {
		return s.credentials.Identify(a, c.authorization, c.client)
	}
	return credentials.Certified(a, c.certified), nil
}

// decide checks a caller against users and roles. a is nil if they are unknown.
func (s *Server) decide(a *kernel.Access, need permission, c caller) decision {
	switch {
	case need != anyUser && need != rootOnly:
		return forbidden
	case credentials.IsOwner(s.ownerFile, c.authorization):
		return allowed
	case a == nil:
		return accessUnknown
	case !a.Enabled:
		return allowed
	}
	who, err := s.identify(a, c)
	switch {
	case errors.Is(err, credentials.ErrBusy):
		return tooManyPasswords
	case err != nil || who.IsGuest():
		return unauthenticated
	case need == rootOnly && !slices.Contains(who.Roles(a), kernel.RootName):
		return forbidden
	}
	return allowed
}

// authorize decides whether a request may use a route that is not public, and records in x what it was checked against.
func (s *Server) authorize(ctx *fasthttp.RequestCtx, x *requestState, need permission) decision {
	switch h, b := s.consul.Load(), s.bootstrap.Load(); {
	case b != nil && b.InProgress(): // the new cluster does not have its users yet
	case x.replica != nil && proxy.IsProxied(&ctx.Request.Header) && string(proxy.SenderOf(&ctx.Request.Header)) != proxy.AgentSender:
		// Only the leader's permissions will do: the sender may have newer ones than this member.
		if view, err := x.replica.Linearizable(context.Background()); err == nil {
			x.access = view.Access
		}
	case x.replica != nil:
		x.access = x.replica.CurrentAccess()
	case h == nil: // the node is starting
	case s.clientAgent() != nil:
		return s.authorizeAtServer(ctx, x, need, h.Agent)
	case h.Agent.AwaitsConsent() && !isUnder(x.path, consul.JoinPath): // the cluster checks the credentials of a join
		x.cause = errAwaitsConsent
	case h.Agent.SeeksCluster() && need == rootOnly && !isSameHost(ctx):
		x.cause = errSeeksCluster
	default:
		x.access = h.Agent.IdleAccess()
	}
	return s.decide(x.access, need, newCaller(&ctx.Request.Header, x))
}

// reauthorize checks a read again after its response was produced, if users or roles changed in the meantime.
func (s *Server) reauthorize(ctx *fasthttp.RequestCtx, x *requestState, need permission) decision {
	r := s.Replica() // an idle server may have become a member
	if r == nil || x.replica != nil && x.access != nil && r.Access().Revision <= x.access.Revision {
		return allowed
	}
	return s.decide(r.Access(), need, newCaller(&ctx.Request.Header, x))
}

// onBehalf returns a context for the work on a management request. Commands proposed with it take effect only if the
// caller has the root role when they are applied.
func (s *Server) onBehalf(parent context.Context, h *fasthttp.RequestHeader, x *requestState) context.Context {
	c := newCaller(h, x)
	return replica.WithPermission(parent, func(a *kernel.Access) bool { return s.decide(a, rootOnly, c) == allowed })
}

// probeTimeout bounds how long a client agent waits for a server to authorize a request.
const probeTimeout = 4 * time.Second

// authorizeAtServer authorizes a request about a client agent, which stores no users. It sends the credentials to a
// server, in a read that needs the same permission. An agent that reaches no server, and has not seen authentication
// enabled, can be managed from its own host, so that it can be joined.
func (s *Server) authorizeAtServer(ctx *fasthttp.RequestCtx, x *requestState, need permission, a *cluster.Agent) decision {
	var h fasthttp.RequestHeader
	if authorization := authorizationOf(&ctx.Request.Header, x); len(authorization) > 0 {
		h.SetCanonical(headerAuthorization, authorization)
	}
	path := map[permission]string{anyUser: antfly.Prefixes[0] + "/status", rootOnly: consul.SelfPath}[need]
	limited, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	servers := a.ServerURLs()
	resp, err := s.proxyClient.Do(limited, servers, agentRequest(ctx, a, &h, []byte(path)))
	if err != nil {
		if !a.ClusterRequiresAuth() && (need == anyUser || isSameHost(ctx)) {
			return allowed
		}
		if x.cause = err; len(servers) == 0 {
			x.cause = errors.New(a.Lacks())
		}
		return accessUnknown
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case fasthttp.StatusOK:
		return allowed
	case fasthttp.StatusUnauthorized, fasthttp.StatusForbidden:
		return unauthenticated
	}
	return accessUnknown
}

// isSameHost reports whether a request comes from the host of this node.
func isSameHost(ctx *fasthttp.RequestCtx) bool {
	from := ctx.RemoteIP()
	return from.IsLoopback() || !from.IsUnspecified() && from.Equal(ctx.LocalIP())
}

var (
	errNotCaughtUp   = errors.New("this node has not caught up with its cluster; try again later, or use another member")
	errSeeksCluster  = errors.New("this server has not joined its cluster yet; until then, management requests are accepted only from the local host")
	errAwaitsConsent = errors.New("this server is waiting for approval to join a cluster that has authentication enabled; run 'holdfast --username root join'")
)

// deny replaces the response to a request that was not allowed, in the format of the path's API.
func (s *Server) deny(ctx *fasthttp.RequestCtx, x *requestState, d decision) {
	x.denied = true
	ctx.Response.ResetBody()
	path, unknown := ctx.Path(), "cannot check permissions: "+cmp.Or(x.cause, errNotCaughtUp).Error()
	switch b := s.bootstrap.Load(); {
	case d == tooManyPasswords:
		unavailable(ctx, credentials.ErrBusy.Error())
	case b != nil && redis.Serves(path):
		b.Deny(ctx, map[decision]int{
			accessUnknown: fasthttp.StatusServiceUnavailable, unauthenticated: fasthttp.StatusUnauthorized, forbidden: fasthttp.StatusForbidden,
		}[d])
	case d == accessUnknown && proxy.IsProxied(&ctx.Request.Header):
		proxy.Refuse(ctx, unknown) // the sender tries another member
	case d == accessUnknown:
		unavailable(ctx, unknown)
	case isAntfly(path) && d == forbidden:
		antfly.Fail(ctx, fasthttp.StatusForbidden, antfly.PermissionDenied)
	case isAntfly(path):
		if len(ctx.Request.Header.PeekCanonical(headerAuthorization)) == 0 {
			ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, "Basic, ApiKey, Bearer")
		}
		antfly.Fail(ctx, fasthttp.StatusUnauthorized, "invalid or missing credentials; provide a user name and password, or a token")
	case isUnder(path, "/v1"):
		plainText(ctx, fasthttp.StatusForbidden, consul.PermissionDenied)
	default:
		sendMessage(ctx, fasthttp.StatusUnauthorized, errNoRight.Cause)
	}
}

// unavailable responds with 503 in the format of the path's API.
func unavailable(ctx *fasthttp.RequestCtx, cause string) {
	fail(ctx, fasthttp.StatusServiceUnavailable, cause)
}

// fail responds with an error in the format of the path's API.
func fail(ctx *fasthttp.RequestCtx, status int, cause string) {
	switch path := ctx.Path(); {
	case isUnder(path, keysPrefix):
		ctx.SetStatusCode(status)
		ctx.Response.Header.SetContentType(typeJSON)
		ctx.Response.SetBody(appendError(nil, newError(codeRaftInternal, cause)))
	case isUnder(path, membersPrefix), isUnder(path, authPrefix):
		sendMessage(ctx, status, cause)
	case isAntfly(path):
		antfly.Fail(ctx, status, cause)
	default:
		plainText(ctx, status, cause)
	}
}
