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
)

// passUpload sends an upload to the first server that can be reached, as it comes, and its answer to the
// client.
func (s *Server) passUpload(ctx *fasthttp.RequestCtx, servers []string) {
	framing := string(ctx.Request.Header.Peek(headerUpload))
	header := "Content-Length: " + framing
	if framing == chunkedUpload {
		header = "Transfer-Encoding: chunked"
	}
	r := &proxy.Request{Header: &ctx.Request.Header, URI: ctx.Request.Header.RequestURI(), Sender: proxy.AgentSender, BodyHeader: header, OverTLS: overTLS(ctx), Origin: clientOf(ctx).Host}
	server, err := s.dialServer(r, servers)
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

func (s *Server) dialServer(r *proxy.Request, servers []string) (net.Conn, error) {
	servers, err := r.Targets(servers)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(context.Background(), passTime)
	defer cancel()
	err = proxy.ErrNoMember
	for _, server := range servers {
		c, failed := s.networks.Dial(limited, server)
		if failed == nil {
			return c, c.SetDeadline(time.Time{})
		}
		err = failed
	}
	return nil, err
}
