package httpd

import (
	"bytes"
	"net"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"
)

// hijackedConn is a connection that this package reads and writes without fasthttp.
type hijackedConn struct {
	*serverConn
	// buffered is what the client has sent after its request.
	buffered      []byte
	writeDeadline deadline
}

// hijack takes over the connection from fasthttp after the handler returns. run then writes the response to the raw
// connection from a separate goroutine, so a waiting watch holds none of fasthttp's buffers. If run returns true,
// the connection is handed back to fasthttp for the client's next request. If fasthttp closes the connection
// first, abandon is called instead of run.
func (s *Server) hijack(ctx *fasthttp.RequestCtx, run func(c *hijackedConn) (again bool), abandon func()) {
	s.beginHijack()
	cancel := func() {
		abandon()
		s.endHijack()
	}
	if c, ok := ctx.Conn().(*fasthttpConn); ok {
		c.cancelHijack.Store(&cancel)
	}
	ctx.HijackSetNoResponse(true)
	ctx.Hijack(func(wrapped net.Conn) {
		c, ok := newHijackedConn(wrapped)
		if !ok {
			cancel() // unreachable: all connections come from our listener
			return
		}
		go s.serveHijacked(c, run)
	})
}

// newHijackedConn unwraps the connection that fasthttp gives to a hijack handler. The wrapper itself
// must not be kept: fasthttp reuses it for other connections once the handler has returned.
func newHijackedConn(wrapped net.Conn) (c *hijackedConn, ok bool) {
	wrapper, ok := wrapped.(interface{ UnsafeConn() net.Conn })
	if !ok {
		return nil, false
	}
	original, ok := wrapper.UnsafeConn().(*fasthttpConn)
	if !ok {
		return nil, false
	}
	original.cancelHijack.Store(nil)
	original.hijacked.Store(true)
	original.active.Store(false)
	if original.allocated >= minTrackedBytes {
		original.server.clientMemory.release(original.serverConn) // the request's body was released
	}
	// fasthttp has cleared the connection's deadlines.
	c = &hijackedConn{serverConn: original.serverConn}

	// Collect what the client has sent after its request, in order: first from fasthttp's buffer, then from our own.
	var buffer [1024]byte
	for {
		n, err := wrapped.Read(buffer[:]) // reads only from fasthttp's buffer and never blocks
		c.buffered = append(c.buffered, buffer[:n]...)
		if err != nil || n == 0 {
			c.buffered = append(c.buffered, original.normalized...)
			c.buffered = append(c.buffered, original.buffered...)
			return c, true
		}
	}
}

// serveHijacked calls run for a hijacked connection. Afterward it hands the connection back to fasthttp if run returns
// true, and closes it otherwise.
func (s *Server) serveHijacked(c *hijackedConn, run func(*hijackedConn) bool) {
	defer s.endHijack()
	if !s.runHijacked(c, run) || !c.awaitRequest() {
		_ = c.closeGracefully()
		return
	}
	// Any error concerns the client's connection, which is closed anyway.
	_ = s.http.ServeConn(&fasthttpConn{serverConn: c.serverConn, buffered: c.buffered, writeDeadline: c.writeDeadline})
}

// runHijacked calls run and recovers from a panic, so that only this connection is closed.
func (s *Server) runHijacked(c *hijackedConn, run func(*hijackedConn) bool) (again bool) {
	defer func() {
		if recovered := recover(); recovered != nil {
			s.logPanic(recovered)
			again = false
		}
	}()
	return run(c)
}

// send writes p. If that fails or takes longer than WriteTimeout, it closes the connection.
func (c *hijackedConn) send(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	if len(p) >= minTrackedBytes {
		// Many watches may be writing the same event. Its last byte identifies it, so that it is counted only once.
		lastByte := &p[len(p)-1]
		c.server.clientMemory.set(c.serverConn, len(p), lastByte, time.Time{})
		defer c.server.clientMemory.release(c.serverConn)
	}
	var err error
	c.writeDeadline.wanted = time.Now().Add(c.server.limits.WriteTimeout)
	if c.writeDeadline.needsSyscall(c.server.deadlineSlack) {
		c.writeDeadline.current = c.writeDeadline.wanted
		err = c.SetWriteDeadline(c.writeDeadline.wanted)
	}
	if err == nil {
		_, err = c.Write(p)
	}
	if err != nil {
		_ = c.Close() // the first error takes precedence
	}
	return err
}

// awaitRequest waits until c.buffered contains the start of the next request. It returns false if the connection is to
// be closed instead. fasthttp cannot do the waiting, because it would apply the timeout of a new connection.
func (c *hijackedConn) awaitRequest() bool {
	c.setIdle()
	if len(c.buffered) > 0 {
		return true
	}
	err := c.SetReadDeadline(time.Now().Add(c.server.limits.IdleTimeout))
	if err != nil || c.server.stopping() { // the order matters; see fasthttpConn.readRaw
		return false
	}
	c.buffered, _ = c.readMore(c.buffered) // an error that accompanies data is reported again by the next read
	return len(c.buffered) > 0
}

// appendHead appends the status line and ctx's headers for a 200 response that is delimited by closing the connection.
func appendHead(dst []byte, ctx *fasthttp.RequestCtx) []byte {
	h := &ctx.Response.Header
	dst = append(dst, "HTTP/1.1 200 OK\r\nDate: "...)
	dst = fasthttp.AppendHTTPDate(dst, time.Now())
	dst = append(dst, "\r\nContent-Type: "...)
	dst = append(dst, h.ContentType()...)
	for name, value := range h.All() {
		switch string(name) {
		case "Content-Type", "Content-Length", "Date", "Connection", "Transfer-Encoding":
			continue
		}
		dst = appendHeaderName(dst, name)
		dst = append(dst, value...)
	}
	return append(dst, "\r\nConnection: close\r\n\r\n"...)
}

// AppendHeader appends CRLF and a header whose value is a decimal number.
func AppendHeader(dst, name []byte, value uint64) []byte {
	return strconv.AppendUint(appendHeaderName(dst, name), value, 10)
}

func appendHeaderName(dst, name []byte) []byte {
	dst = append(dst, "\r\n"...)
	dst = append(dst, name...)
	return append(dst, ": "...)
}

// IsWebSocket reports whether a request asks to open a WebSocket.
func IsWebSocket(h *fasthttp.RequestHeader) bool {
	return h.IsGet() && bytes.EqualFold(h.Peek(fasthttp.HeaderUpgrade), []byte("websocket"))
}

// upgradedConn is the connection of [Request.Upgrade] and of an [Exchange].
type upgradedConn struct{ *hijackedConn }

// Read implements io.Reader.
func (c upgradedConn) Read(p []byte) (int, error) {
	if len(c.buffered) == 0 {
		return c.serverConn.Read(p)
	}
	n := copy(p, c.buffered)
	c.buffered = c.buffered[n:]
	return n, nil
}

// Write implements io.Writer.
func (c upgradedConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(c.server.limits.WriteTimeout)); err != nil {
		return 0, err
	}
	return c.serverConn.Write(p)
}
