package httpd

import (
	"net"

	"github.com/valyala/fasthttp"

	"holdfast/transport"
	"holdfast/transport/fair"
)

// certifiedUser returns the user whom the certificate of a client names, "" for none.
func (s *Server) certifiedUser(c net.Conn) string {
	if !s.certificateUsers {
		return ""
	}
	return transport.PeerName(acceptedConn(c))
}

// acceptedConn returns the listener's connection without this package's wrappers.
func acceptedConn(c net.Conn) net.Conn {
	if f, ok := c.(*fasthttpConn); ok {
		c = f.serverConn
	}
	if conn, ok := c.(*serverConn); ok {
		return conn.Conn
	}
	return c
}

// overTLS reports whether a request arrived over TLS.
func overTLS(ctx *fasthttp.RequestCtx) bool { return transport.IsTLS(acceptedConn(ctx.Conn())) }

func newVoucherQueue() *fair.Queue {
	return &fair.Queue{Running: maxVoucherChecks, Waiting: maxQueued, WaitingPerClient: MaxProxied}
}
