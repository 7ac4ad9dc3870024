package httpd

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/proxy"
	"holdfast/node/cluster"
)

// passUpload sends an upload to the first server that accepts requests, as it comes, and its answer to the
// client.
func (s *Server) passUpload(ctx *fasthttp.RequestCtx, a *cluster.Agent) {
	framing := string(ctx.Request.Header.Peek(headerUpload))
	header := "Content-Length: " + framing
	if framing == chunkedUpload {
		header = "Transfer-Encoding: chunked"
	}
	r := agentRequest(ctx, a, &ctx.Request.Header, ctx.Request.Header.RequestURI())
	r.BodyHeader = header
	server, err := s.dialServer(agentRequest(ctx, a, new(fasthttp.RequestHeader), []byte("/version")), a.ServerURLs())
	if err != nil {
		unavailable(ctx, err.Error())
		return
	}
	head := r.Head()
	s.hijack(ctx, func(c *hijackedConn) (again bool) {
		defer server.Close()
		if _, err := server.Write(head); err != nil {
			return false
		}
		var sending sync.WaitGroup
		var done atomic.Bool
		body := s.newUploadReader(c)
		body.permitted = func() bool { return !done.Load() }
		sending.Go(func() {
			// The connection to the server must not outlive an evicted client connection, which no longer counts.
			if _, err := io.Copy(server, body); err != nil && c.ended.Load() {
				_ = server.Close()
			}
		})
		_, _ = io.Copy(c.serverConn, server) // the server closes the connection after its answer
		done.Store(true)
		c.wakeReader()
		sending.Wait()
		return false
	}, func() { _ = server.Close() })
}

// dialServer connects to the first server that accepts a probe. An upload that is rejected could not be sent again.
func (s *Server) dialServer(probe *proxy.Request, servers []string) (net.Conn, error) {
	servers, err := probe.Targets(servers)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(context.Background(), passTime)
	defer cancel()
	err = proxy.ErrNoMember
	for _, server := range servers {
		var c net.Conn
		if _, c, err = probe.Open(limited, s.networks, server); err != nil {
			continue
		}
		_ = c.Close()
		if c, err = s.networks.Dial(limited, server); err == nil {
			return c, c.SetDeadline(time.Time{})
		}
	}
	return nil, err
}
