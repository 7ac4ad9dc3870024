package httpd

import (
	"net"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/credentials"
	"holdfast/httpd/proxy"
	"holdfast/kernel"
	"holdfast/kernel/replica"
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

// setProxiedClient sets the user of a request that another node has passed on. The certificate is that of this node, and
// never stands for a user.
func (s *Server) setProxiedClient(x *requestState, h *fasthttp.RequestHeader) (err error) {
	if !proxy.IsProxied(h) {
		return nil
	}
	x.certified = ""
	if voucher := proxy.VoucherOf(h); len(voucher) > 0 {
		if !s.vouchers.Acquire(x.client) {
			return replica.ErrBusy
		}
		defer s.vouchers.Release()
		x.certified, err = s.replica.VouchedUser(string(voucher))
	}
	return err
}

// identify returns who sends a request. As in etcd, a certificate counts only without other credentials, and without a
// user of its name it is that of a guest.
func (s *Server) identify(a *kernel.Access, h *fasthttp.RequestHeader, x *requestState) (credentials.Identity, error) {
	if authorization := authorizationOf(h, x); len(authorization) > 0 {
		return s.credentials.Identify(a, authorization, x.client)
	}
	return credentials.Certified(a, x.certified), nil
}
