package httpd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"
)

// Feed is the source of a response that stays open until there is something to send, such as a watch. The server sends
// the headers immediately, and then the chunks that the feed produces.
type Feed interface {
	// Streams reports whether the response stays open after the first chunk. Otherwise it is a long poll.
	Streams() bool
	// AppendHeaders appends the API's response headers, each preceded by CRLF. See [AppendHeader].
	AppendHeaders(dst []byte) []byte
	// Ready returns a channel that receives a value when Poll should be called.
	Ready() <-chan struct{}
	// Poll returns the next chunks without waiting. ended reports whether they complete the response. Several chunks are
	// copied into one write, so a large chunk should be returned alone.
	Poll() (chunks []Chunk, ended bool)
	// Close releases the feed. It is called once.
	Close()
}

// ServeFeed responds with a feed of JSON documents.
func (r *Request) ServeFeed(ctx *fasthttp.RequestCtx, feed Feed) {
	s, h := r.server, r.Header
	w := &feedResponse{
		feed:     feed,
		sent:     r.newResponseMeter(),
		chunked:  h.IsHTTP11(),
		keepConn: h.IsHTTP11() && !h.ConnectionClose() && !s.stopping(),
	}
	w.head = w.encodeHead(s.browsers.allowedOrigin(h))
	s.hijack(ctx, w.serve, feed.Close)
}

// feedResponse writes a [Feed] to a client connection, after the handler has returned.
type feedResponse struct {
	feed     Feed
	sent     responseMeter
	head     []byte // nil after the first write
	chunked  bool
	keepConn bool // the connection can serve further requests after this response
}

// serve writes the response, and reports whether the connection can serve another request. After an error the body is
// not terminated, so the client sees that it is incomplete.
func (w *feedResponse) serve(c *hijackedConn) (again bool) {
	defer w.feed.Close()
	chunks, ended := w.feed.Poll()
	if !ended {
		var err error
		if chunks, err = w.follow(c, chunks); err != nil {
			return false
		}
	}
	return w.write(c, chunks, true /* ended */) == nil && w.keepConn
}

// follow writes chunks, and then waits for further ones and writes them, until the response must end. It returns the
// feed's last chunks unwritten, so that they share a write with the end of the body.
func (w *feedResponse) follow(c *hijackedConn, chunks []Chunk) (last []Chunk, _ error) {
	waiting := &c.server.longPolls
	if w.feed.Streams() {
		waiting = &c.server.streams
	}
	waiting.Add(1)
	defer waiting.Add(-1)

	ctx, cancel := context.WithCancelCause(c.server.serving)
	stopReading := c.readAhead(c.buffered, cancel)
	defer func() { c.buffered = stopReading() }()

	for ended := false; !ended; chunks, ended = w.feed.Poll() {
		if err := w.write(c, chunks, false /* ended */); err != nil {
			return nil, err
		}
		select {
		case <-w.feed.Ready():
		case <-ctx.Done():
		}
		if ctx.Err() == nil {
			continue
		}
		// A shutdown completes the response. As in etcd, so does a client that half-closes the connection, which can
		// still read the end of the body and the responses to pipelined requests.
		cause := context.Cause(ctx)
		if errors.Is(cause, context.Canceled) || errors.Is(cause, io.EOF) {
			return nil, nil
		}
		return nil, cause
	}
	return chunks, nil
}

// write sends the head if it is still unsent, then chunks, and terminates the body if ended is set. An unchunked body is
// terminated by closing the connection instead.
func (w *feedResponse) write(c *hijackedConn, chunks []Chunk, ended bool) error {
	w.sent.recordChunks(chunks)
	out := w.head
	w.head = nil
	if len(chunks) == 1 && (out == nil || len(chunks[0]) >= minTrackedBytes) {
		// Do not copy the chunk, which many responses may share.
		if err := c.send(out); err != nil {
			return err
		}
		return c.send(w.encoded(chunks[0], ended))
	}
	parts := [][]byte{out}
	for _, chunk := range chunks {
		parts = append(parts, w.encoded(chunk, false /* endsBody */))
	}
	if ended && w.chunked {
		parts = append(parts, []byte(lastChunk))
	}
	return c.send(bytes.Join(parts, nil))
}

// encoded returns a chunk with the framing that this response uses.
func (w *feedResponse) encoded(c Chunk, endsBody bool) []byte {
	switch {
	case !w.chunked:
		return c.payload()
	case endsBody:
		return c.withEnd()
	}
	return c.framed()
}

// encodeHead returns the status line and the headers of the response, including the blank line that ends them.
func (w *feedResponse) encodeHead(allowedOrigin string) []byte {
	const usualBytes = 320
	dst := make([]byte, 0, usualBytes)
	dst = append(dst, "HTTP/1.1 200 OK\r\nDate: "...)
	dst = fasthttp.AppendHTTPDate(dst, time.Now())
	addHeader := func(name, value string) {
		dst = append(dst, "\r\n"...)
		dst = append(dst, name...)
		dst = append(dst, ": "...)
		dst = append(dst, value...)
	}
	addHeader("Content-Type", TypeJSON)
	corsHeaders(allowedOrigin, addHeader)
	dst = w.feed.AppendHeaders(dst)
	if w.chunked {
		dst = append(dst, "\r\nTransfer-Encoding: chunked"...)
	}
	if !w.keepConn {
		dst = append(dst, "\r\nConnection: close"...)
	}
	return append(dst, "\r\n\r\n"...)
}

// Chunk is a part of a feed. It is immutable, so that any number of responses can share it.
//
// It is framed as the only chunk of a body, followed by the end of the body. Each response sends the part that it needs:
//
//	length in hex CRLF payload CRLF 0 CRLF CRLF
type Chunk []byte

const (
	lastChunk = "0\r\n\r\n"
	// maxLengthLine is the longest first line of a chunk: eight digits and CRLF.
	maxLengthLine = 10
)

// NewChunk returns a chunk with the bytes that appendPayload appends, which must not be empty.
func NewChunk(appendPayload func(dst []byte) []byte) Chunk {
	const trailer = "\r\n" + lastChunk
	// The length is not known yet, so reserve room for the longest length line, and fill in only its end afterward.
	buffer := appendPayload(make([]byte, maxLengthLine))
	var scratch [maxLengthLine]byte
	payloadBytes := len(buffer) - maxLengthLine
	lengthLine := strconv.AppendUint(scratch[:0], uint64(payloadBytes), 16)
	lengthLine = append(lengthLine, "\r\n"...)
	start := maxLengthLine - len(lengthLine)
	copy(buffer[start:], lengthLine)
	return append(buffer, trailer...)[start:]
}

// withEnd returns the framed payload, followed by the body terminator.
func (c Chunk) withEnd() []byte { return c }

// framed returns the payload with the chunk framing.
func (c Chunk) framed() []byte { return c[:len(c)-len(lastChunk)] }

// payload returns the payload without the chunk framing.
func (c Chunk) payload() []byte {
	return c[bytes.IndexByte(c, '\n')+1 : len(c)-len("\r\n"+lastChunk)]
}
