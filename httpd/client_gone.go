package httpd

import (
	"context"
	"errors"
	"time"

	"github.com/valyala/fasthttp"
)

var errClientGone = errors.New("the client closed the connection, or this member is shutting down")

// WhileConnected returns a context for a long-running request. It is canceled when the client disconnects or sends more
// than maxPipelined, or when the server shuts down. stop must be called before fasthttp reads the next request.
func (r *Request) WhileConnected(ctx *fasthttp.RequestCtx) (work context.Context, stop func()) {
	work, cancel := context.WithCancelCause(context.Background())
	c, ok := ctx.Conn().(*fasthttpConn)
	if !ok {
		return work, func() { cancel(nil) }
	}
	if c.serverConn.SetReadDeadline(time.Time{}) != nil || c.shutdownError() != nil { // the order matters; see readRaw
		cancel(errClientGone)
	}
	var sent []byte // pipelined requests from the client
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cancel(errClientGone) // once the buffer is full, a disconnect could not be detected
		buffer := make([]byte, maxPipelined)
		for err := error(nil); err == nil && len(sent) < len(buffer); {
			var n int
			n, err = c.serverConn.Read(buffer[len(sent):])
			sent = buffer[:len(sent)+n]
		}
	}()
	return work, func() {
		if c.serverConn.SetReadDeadline(longAgo) != nil {
			_ = c.serverConn.Close()
		}
		<-ended
		cancel(nil)
		c.readDeadline.current = longAgo
		c.buffered = append(c.buffered, sent...)
	}
}
