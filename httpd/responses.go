package httpd

import (
	"cmp"
	"encoding/json"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
)

// Content types of responses.
const (
	TypeJSON = "application/json"
	typeText = "text/plain; charset=utf-8"
	typeHTML = "text/html; charset=utf-8"
)

var (
	headerNoSniff = []byte("X-Content-Type-Options")
	headerAllow   = []byte(fasthttp.HeaderAllow)
)

// SetUint sets a header, whose name must be in canonical form, to a decimal number.
func SetUint(h *fasthttp.ResponseHeader, name []byte, v uint64) {
	var digits [20]byte
	h.SetCanonical(name, strconv.AppendUint(digits[:0], v, 10))
}

// Error responds like [net/http.Error].
func Error(ctx *fasthttp.RequestCtx, status int, text string) {
	ctx.Response.Header.SetCanonical(headerNoSniff, []byte("nosniff"))
	SendText(ctx, status, text+"\n")
}

// rejectMalformed responds to an unparsable request like net/http, without etcd's headers or a trailing newline, and
// closes the connection.
func rejectMalformed(ctx *fasthttp.RequestCtx) {
	SendText(ctx, fasthttp.StatusBadRequest, "400 Bad Request")
	ctx.SetConnectionClose()
}

// NotFound responds like [net/http.NotFound].
func NotFound(ctx *fasthttp.RequestCtx) {
	Error(ctx, fasthttp.StatusNotFound, "404 page not found")
}

// MethodNotAllowed responds with status 405. allow is the value of the Allow header, and may be empty.
func MethodNotAllowed(ctx *fasthttp.RequestCtx, allow string) {
	if allow != "" {
		ctx.Response.Header.SetCanonical(headerAllow, []byte(allow))
	}
	Error(ctx, fasthttp.StatusMethodNotAllowed, "Method Not Allowed")
}

// Allows reports whether the request uses one of the given methods. If not, it responds with status 405.
func Allows(ctx *fasthttp.RequestCtx, methods ...string) bool {
	if slices.Contains(methods, string(ctx.Method())) {
		return true
	}
	MethodNotAllowed(ctx, strings.Join(methods, ","))
	return false
}

// SendText responds with plain text.
func SendText(ctx *fasthttp.RequestCtx, status int, text string) {
	ctx.Response.Header.SetContentType(typeText)
	ctx.SetStatusCode(status)
	ctx.Response.SetBodyString(text)
}

// SendJSON responds with a JSON value and a newline.
func SendJSON(ctx *fasthttp.RequestCtx, status int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		SendText(ctx, fasthttp.StatusInternalServerError, err.Error())
		return
	}
	ctx.Response.Header.SetContentType(TypeJSON)
	ctx.SetStatusCode(status)
	ctx.Response.SetBody(append(body, '\n'))
}

// Body is a response body of unknown length, which the connection's goroutine produces after the handler has returned.
type Body struct {
	// Write writes the body. If it fails, the connection is closed, and the client sees that the last chunk is missing.
	Write func(io.Writer) error
	// Closer, if not nil, is closed when the response has been sent or abandoned.
	Closer io.Closer
	// Timeout limits the total time to send the body; the default is 15 minutes. Limits.WriteTimeout also applies to
	// each write. A body with the timeout NoTimeout is treated like a watch when connections are evicted.
	Timeout time.Duration
}

// NoTimeout is the Body.Timeout of a response that may never end.
const NoTimeout = 100 * 365 * 24 * time.Hour

// Stream responds with a body of unknown length. The status and the headers must have been set.
func (r *Request) Stream(ctx *fasthttp.RequestCtx, body Body) {
	streamed := &streamedBody{Body: body, conn: ctx.Conn(), pieceTimeout: r.server.limits.WriteTimeout}
	streamed.sent = r.newResponseMeter()
	streamed.end = time.Now().Add(cmp.Or(body.Timeout, StreamedResponseTimeout))
	if c, ok := r.conn.(*fasthttpConn); ok && r.Member != nil && body.Timeout != NoTimeout {
		streamed.release = r.Member.HoldState(func() { _ = c.serverConn.Close() }) // the client sees an incomplete body
	}
	if ctx.Request.Header.IsHTTP11() {
		ctx.Response.SetBodyStream(streamed, chunkedLength)
		return
	}
	// HTTP/1.0 has no chunked encoding, so the response is delimited by closing the connection.
	head := appendHead(nil, ctx)
	headOnly := ctx.IsHead()
	writeResponse := func(c *hijackedConn) (again bool) {
		defer streamed.Close()
		streamed.conn = c.serverConn
		streamed.to = c.serverConn
		if _, err := streamed.Write(head); err == nil && !headOnly {
			_ = body.Write(streamed) // a slow client receives a truncated response
		}
		return false
	}
	abandon := func() { _ = streamed.Close() }
	r.server.hijack(ctx, writeResponse, abandon)
}

// streamedBody adapts a Body to fasthttp.
type streamedBody struct {
	Body
	conn         net.Conn
	pieceTimeout time.Duration
	end          time.Time
	to           io.Writer
	written      int64
	sent         responseMeter
	release      func() // see node.Member.HoldState; may be nil
}

// WriteTo implements io.WriterTo.
func (b *streamedBody) WriteTo(to io.Writer) (int64, error) {
	b.to = to
	if c, ok := b.conn.(*fasthttpConn); ok && b.Timeout == NoTimeout {
		// Like a watch, an endless response must not be evicted as an idle connection.
		c.idleSince.Store(notIdle)
		defer c.setIdle()
	} else if ok {
		// The body may keep an old version of the store in memory, whose size is unknown.
		c.pendingBytes.Add(streamedBodyBytes)
		defer c.pendingBytes.Add(-streamedBodyBytes)
	}
	err := b.Body.Write(b)
	return b.written, err
}

// Write implements io.Writer. It renews the write deadline before each piece.
func (b *streamedBody) Write(p []byte) (int, error) {
	now := time.Now()
	timeout := min(b.pieceTimeout, b.end.Sub(now))
	if err := b.conn.SetWriteDeadline(now.Add(timeout)); err != nil {
		return 0, err
	}
	n, err := b.to.Write(p)
	b.written += int64(n)
	b.sent.record(n)
	return n, err
}

// SupportsBodyWriteTo implements fasthttp.BodyWriterTo.
func (b *streamedBody) SupportsBodyWriteTo() bool { return true }

// Read implements io.Reader, which fasthttp requires but does not call.
func (b *streamedBody) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

// Close implements io.Closer.
func (b *streamedBody) Close() error {
	if b.release != nil {
		b.release()
	}
	if b.Closer == nil {
		return nil
	}
	return b.Closer.Close()
}
