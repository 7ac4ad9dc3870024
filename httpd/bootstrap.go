package httpd

import (
	"context"
	"os"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/redis"
	"holdfast/kernel/cluster"
	"holdfast/kernel/replica"
)

func (s *Server) newBootstrap(a *cluster.Agent) *redis.Bootstrap {
	return &redis.Bootstrap{
		Config: s.bootstrapConfig, Agent: a, Users: s.credentials, Version: s.build, Logf: s.log.Infof,
		Health: s.Health, NotReady: s.whyNotReady, Restore: s.restorePath,
	}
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

// answerNodes lets a member answer nodes that want to join its cluster.
func (s *Server) answerNodes(r *replica.Replica) {
	if b := s.bootstrap.Load(); b != nil {
		r.AnswerWith(func(question []byte) ([]byte, error) { return b.Answer(r, question) })
	}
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
