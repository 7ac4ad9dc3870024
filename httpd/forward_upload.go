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

// forwardUpload streams an upload to the first member that accepts requests, and copies the response to the client.
func (r *Request) forwardUpload(ctx *fasthttp.RequestCtx) {
	framing := string(ctx.Request.Header.Peek(headerUpload))
	header := "Content-Length: " + framing
	if framing == chunkedUpload {
		header = "Transfer-Encoding: chunked"
	}
	out := r.agentRequest(r.Header, r.Header.RequestURI())
	out.BodyHeader = header
	server, err := r.server.forwarder.dialServer(r.agentRequest(new(fasthttp.RequestHeader), []byte(versionProbe)))
	if err != nil {
		r.unavailable(ctx, err.Error())
		return
	}
	head := out.Head()
	r.server.hijack(ctx, func(c *hijackedConn) (again bool) {
		defer server.Close()
		if _, err := server.Write(head); err != nil {
			return false
		}
		var sending sync.WaitGroup
		var done atomic.Bool
		body := newUploadReader(c, func() bool { return !done.Load() })
		sending.Go(func() {
			// Close the upstream connection when the client is evicted, because it would no longer count toward any
			// limit.
			if _, err := io.Copy(server, body); err != nil && c.ended.Load() {
				_ = server.Close()
			}
		})
		_, _ = io.Copy(c.serverConn, server) // the server closes the connection after responding
		done.Store(true)
		c.wakeReader()
		sending.Wait()
		return false
	}, func() { _ = server.Close() })
}

// dialServer connects to the first server that accepts a probe. Probing first is necessary because a rejected upload
// cannot be replayed.
func (f *forwarder) dialServer(probe *proxy.Request) (net.Conn, error) {
	servers, err := probe.Targets(f.node.Upstream().ServerURLs())
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(context.Background(), ForwardTimeout)
	defer cancel()
	err = proxy.ErrNoMember
	for _, server := range servers {
		var c net.Conn
		if _, c, err = probe.Open(limited, f.networks, server); err != nil {
			continue
		}
		_ = c.Close()
		if c, err = f.networks.Dial(limited, server); err == nil {
			return c, c.SetDeadline(time.Time{})
		}
	}
	return nil, err
}
