package httpd

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/credentials"
	"holdfast/httpd/redis"
	"holdfast/kernel"
	"holdfast/node/cluster"
	"holdfast/node/replica"
	"holdfast/transport/fair"
)

func (s *Server) newBootstrap(a *cluster.Agent) *redis.Bootstrap {
	b := &redis.Bootstrap{
		Config: s.bootstrapConfig, Agent: a, Users: s.credentials, Version: s.build, Logf: s.log.Infof,
		Health: s.Health, NotReady: s.whyNotReady, Restore: s.restorePath, OverTLS: overTLS,
	}
	a.HandleJoins(cluster.JoinHandler{Authorize: s.authorizeJoin, Describe: b.Describe})
	return b
}

// restorePath replaces the store by that of an archive on this machine.
func (s *Server) restorePath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = s.restoreFile(replica.Internal(context.Background()), file) // part of a bootstrap, which was authorized
	return err
}

// authorizeJoin verifies the credential of a joining server, under the same limits as those of clients.
func (s *Server) authorizeJoin(a *kernel.Access, authorization []byte, from net.Addr) (func(*kernel.Access) bool, error) {
	who, err := s.credentials.Identify(a, authorization, fair.ClientAt(from))
	isRoot := func(a *kernel.Access) bool { return slices.Contains(who.Roles(a), kernel.RootName) }
	if errors.Is(err, credentials.ErrWrong) || err == nil && !isRoot(a) {
		err = replica.ErrForbidden
	}
	return isRoot, err
}

// joinCredential returns the credentials of a request, which an idle server presents to the cluster that it joins.
func joinCredential(ctx *fasthttp.RequestCtx) cluster.Credential {
	authorization := authorizationOf(&ctx.Request.Header, &requestState{query: ctx.URI().QueryString()})
	return cluster.Credential{Authorization: string(authorization), NeedsTLS: overTLS(ctx)}
}

// serveBootstrap serves Redis Enterprise's paths.
func (s *Server) serveBootstrap(ctx *fasthttp.RequestCtx, _ *requestState) {
	b := s.bootstrap.Load()
	if b == nil {
		notFound(ctx)
		return
	}
	b.Serve(ctx)
}
