package httpd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
)

// TypeGRPC is the content type of gRPC's requests and responses.
const TypeGRPC = "application/grpc"

// isGRPCCall reports whether an HTTP/1 request is a gRPC call. Proxies send those if they offer both protocols in the TLS
// handshake, and get HTTP/1.1. The paths of the other APIs keep their meaning, whatever the content type.
func (s *Server) isGRPCCall(h *fasthttp.RequestHeader) bool {
	if !h.IsPost() || s.serveGRPC == nil {
		return false
	}
	suffix, isGRPC := bytes.CutPrefix(h.ContentType(), []byte(TypeGRPC))
	if !isGRPC || (len(suffix) > 0 && suffix[0] != '+' && suffix[0] != ';') { // gRPC-Web is another protocol
		return false
	}
	return s.routeOf(h) == nil
}

// Exchange carries a gRPC call over HTTP/1.1. The request's body is read while the response is written, and the response ends
// with trailers. A connection carries one call at a time.
//
// One goroutine may call Read and SetReadDeadline concurrently with the other methods, and after the call has ended.
type Exchange struct {
	conn   *hijackedConn
	ctx    context.Context
	cancel context.CancelFunc

	// Only Read uses these fields.
	in      *bufio.Reader
	body    io.Reader
	chunked bool
	readErr error

	out       *bufio.Writer
	chunks    io.WriteCloser // nil until the head of the response is written
	keepAlive bool

	mu sync.Mutex
	// stopReading is the result of serverConn.readAhead, which takes over from Read at the end of the body.
	stopReading func() []byte
	finished    bool
}

// Exchange calls serve once the handler has returned, and ends the response with the trailers that serve returns. Only
// [API.GRPCOverHTTP1] may call it.
func (r *Request) Exchange(ctx *fasthttp.RequestCtx, serve func(*Exchange) http.Header) {
	framing := string(r.Header.Peek(headerUpload))
	keepAlive := !r.Header.ConnectionClose()
	r.server.hijack(ctx, func(c *hijackedConn) (again bool) {
		e := &Exchange{
			conn:      c,
			in:        bufio.NewReader(upgradedConn{hijackedConn: c}),
			chunked:   framing == chunkedUpload,
			out:       bufio.NewWriter(upgradedConn{hijackedConn: c}),
			keepAlive: keepAlive,
		}
		e.body = uploadBody(framing, e.in)
		e.ctx, e.cancel = context.WithCancel(c.lifetime)
		c.setIdle() // until the call is admitted, the connection only waits for its client
		defer c.flushBy.Store(0)
		return e.writeTrailers(e.run(serve)) == nil && e.keepAlive
	}, func() {})
}

// run calls serve, and then stops reading. That must precede the trailers, after which the client may send its next request: if
// that is large, it would be mistaken for too much pipelined data.
func (e *Exchange) run(serve func(*Exchange) http.Header) http.Header {
	defer e.finish() // also after a panic
	return serve(e)
}

// Context returns a context that is canceled when the call has ended, or the client has disconnected. Before the end of the
// request's body, only Read notices a disconnect.
func (e *Exchange) Context() context.Context { return e.ctx }

// Read reads the request's body. It fails when the server shuts down.
func (e *Exchange) Read(p []byte) (n int, _ error) {
	if e.readErr == nil {
		n, e.readErr = e.body.Read(p)
		e.conn.server.grpc.received.Add(uint64(n))
		if e.readErr == io.EOF { // never wrapped
			e.readErr = cmp.Or(e.endBody(), io.EOF)
		}
	}
	return n, e.readErr
}

// SetReadDeadline sets the time after which Read fails with os.ErrDeadlineExceeded.
func (e *Exchange) SetReadDeadline(t time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.finished && e.stopReading == nil {
		_ = e.conn.SetReadDeadline(t) // fails only if the connection is closed, which Read reports
	}
}

var errRequestTrailers = errors.New("a gRPC request must not have trailers")

// endBody consumes the end of the request, and begins to wait for a disconnect.
func (e *Exchange) endBody() error {
	if e.chunked {
		var end [2]byte
		if _, err := io.ReadFull(e.in, end[:]); err != nil {
			return fmt.Errorf("read the end of the body: %w", err) // io.EOF itself would mean that the body is complete
		}
		if string(end[:]) != "\r\n" {
			return errRequestTrailers
		}
	}
	e.SetReadDeadline(time.Time{})
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.finished {
		return nil
	}
	pipelined, _ := e.in.Peek(e.in.Buffered()) // never fails
	e.stopReading = e.conn.readAhead(slices.Concat(pipelined, e.conn.buffered), func(err error) {
		if !errors.Is(err, os.ErrDeadlineExceeded) { // a shutdown interrupts the read, but lets the call finish
			e.cancel()
		}
	})
	return nil
}

// finish ends the call. If the request's body is incomplete, a Read may be waiting until the connection is closed.
func (e *Exchange) finish() {
	e.keepAlive = e.keepAlive && e.ctx.Err() == nil
	e.cancel()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.finished = true
	if e.stopReading != nil {
		e.conn.buffered = e.stopReading()
	}
}

// Write adds to the response's body, which is buffered until Flush or the end of the call. It fails if the client does not
// read for Limits.WriteTimeout.
func (e *Exchange) Write(p []byte) (int, error) {
	e.conn.server.grpc.sent.Add(uint64(len(p)))
	return e.responseBody().Write(p)
}

// Flush sends what has been written.
func (e *Exchange) Flush() error { return e.out.Flush() }

// responseBody returns the writer for the response's body. The first call writes the head.
func (e *Exchange) responseBody() io.WriteCloser {
	if e.chunks != nil {
		return e.chunks
	}
	// Without the end of this request, the next one cannot be found. A proxy must not learn that only after sending it.
	e.mu.Lock()
	e.keepAlive = e.keepAlive && e.stopReading != nil && !e.conn.server.stopping()
	e.mu.Unlock()
	head := "HTTP/1.1 200 OK\r\nContent-Type: " + TypeGRPC + "\r\nTransfer-Encoding: chunked\r\n"
	if !e.keepAlive {
		head += "Connection: close\r\n"
	}
	_, _ = e.out.WriteString(head + "\r\n") // the next write repeats any error
	e.chunks = httputil.NewChunkedWriter(e.out)
	return e.chunks
}

// writeTrailers completes the response. Even an immediate error is sent in the trailers: in the head, it would be lost if a
// proxy forwarded the head separately from the end of the stream.
func (e *Exchange) writeTrailers(trailers http.Header) error {
	if err := cmp.Or(e.responseBody().Close(), trailers.Write(e.out)); err != nil {
		return err
	}
	_, _ = e.out.WriteString("\r\n") // Flush repeats any error
	return e.Flush()
}
