package httpd

import (
	"bytes"
	"time"

	"github.com/valyala/fasthttp"
)

// IsWebSocket reports whether a request asks to open a WebSocket.
func IsWebSocket(h *fasthttp.RequestHeader) bool {
	return h.IsGet() && bytes.EqualFold(h.Peek(fasthttp.HeaderUpgrade), []byte("websocket"))
}

// upgradedConn is the connection that [Request.Upgrade] passes on.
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
