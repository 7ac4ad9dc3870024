package httpd

import (
	"bytes"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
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
	// Take returns the chunks to send together with the headers. ended reports whether they complete the response.
	Take() (chunks []Chunk, ended bool)
	// Deliver makes the feed pass all further chunks to [FeedResponse.Send], from other goroutines. It is called once,
	// unless Take has ended the response.
	Deliver(to *FeedResponse)
	// Close stops the feed early. It must not wait for Send, and may be called at any time and more than once.
	Close()
}

// ServeFeed responds with a feed of JSON documents.
func (r *Request) ServeFeed(ctx *fasthttp.RequestCtx, feed Feed) {
	r.server.hijack(ctx, r.newFeedResponse(feed).serve, feed.Close)
}

// newFeedResponse prepares the response for a feed. It copies what it needs from the request, which is not valid after
// the handler has returned.
func (r *Request) newFeedResponse(feed Feed) *FeedResponse {
	s, h := r.server, r.Header
	return &FeedResponse{
		server:   s,
		feed:     feed,
		sent:     r.newResponseMeter(),
		origin:   s.browsers.allowedOrigin(h),
		stream:   feed.Streams(),
		chunked:  h.IsHTTP11(),
		keepConn: h.IsHTTP11() && !h.ConnectionClose() && !s.stopping(),
	}
}

// FeedResponse writes a [Feed] to a client connection.
//
// The connection's goroutine runs serve, which writes the headers and the first chunks and then reads until the client
// disconnects or sends another request. Later chunks are written by the goroutines that call Send. mu serializes the
// writes.
type FeedResponse struct {
	server   *Server
	feed     Feed
	sent     responseMeter
	conn     *hijackedConn
	origin   string // see BrowserPolicy.allowedOrigin
	stream   bool
	chunked  bool
	keepConn bool // the connection can serve further requests after this response

	stopping atomic.Bool // the server is shutting down

	mu        sync.Mutex // held during writes; guards the fields below
	state     feedState
	out       *buffer // copied chunks
	unwritten []byte  // pending bytes of out or of a chunk
	endedAt   time.Time
	pipelined bool // the client sent its next request before the feed ended
	woken     bool // the reading goroutine was woken because the feed ended
}

// feedState is the state of a FeedResponse. A feed never returns to an earlier state.
type feedState uint8

const (
	feedWaiting feedState = iota // waiting for chunks
	feedEnding                   // unwritten contains the end of the body
	feedDone                     // the response is complete, and the connection is kept
	feedClosed                   // the connection is closed, or its reader is about to close it
)

// serve serves a feed and any further feeds on the same connection. It returns true if the client then sent a
// request that fasthttp must serve.
func (w *FeedResponse) serve(c *hijackedConn) (again bool) {
	for w != nil {
		if !w.serveOne(c) {
			return false
		}
		w = w.server.nextFeed(c)
	}
	return true
}

func (w *FeedResponse) serveOne(c *hijackedConn) (again bool) {
	w.conn = c
	c.idleSince.Store(notIdle)
	defer w.close()
	return w.begin() && w.readConn()
}

// begin sends the response headers and the first chunks.
func (w *FeedResponse) begin() (ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pipelined = len(w.conn.buffered) > 0
	w.out = newBuffer()
	w.out.bytes = w.appendHead(w.out.bytes)
	chunks, ended := w.feed.Take()
	w.sent.recordChunks(chunks)
	if w.encode(chunks, ended) != nil {
		return false
	}
	if _, err := w.flush(true /* mayWait */); err != nil {
		return false
	}
	if !ended {
		w.server.addFeed(w)
		w.feed.Deliver(w)
	}
	return true
}

// close ends the feed if it has not finished. It waits for any write in progress, so a client that has only
// half-closed the connection still receives the whole chunk.
func (w *FeedResponse) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.finished() {
		w.closeConn()
	}
}

// finished reports whether the feed has stopped writing.
func (w *FeedResponse) finished() bool { return w.state >= feedDone }

// Send writes chunks, and terminates the body if ended is set. It may clear the slice. After an error or a panic it
// closes the connection and the feed.
//
// Unless mayWait is set, Send does not block. It returns false if it would, and must then be called again with the same
// chunks and mayWait set.
func (w *FeedResponse) Send(chunks []Chunk, ended, mayWait bool) (done bool) {
	if mayWait {
		w.mu.Lock()
	} else if !w.mu.TryLock() {
		return false
	}
	defer w.mu.Unlock()
	if w.finished() {
		return true
	}
	defer func() {
		if recovered := recover(); recovered != nil {
			w.server.logPanic(recovered)
			w.closeConn()
			done = true
		}
	}()
	done, err := w.send(chunks, ended, mayWait)
	switch {
	case err != nil:
		w.closeConn()
		return true
	case w.state == feedDone && (w.pipelined || w.server.stopping()):
		// The reader must not wait for more input: it has the next request to serve, or a connection to close.
		w.woken = true
		w.conn.wakeReader()
	}
	return done
}

// Abort logs a panic of the feed, and closes the connection and the feed.
func (w *FeedResponse) Abort(recovered any) {
	w.server.logPanic(recovered)
	w.close()
}

// send writes chunks and, if the feed has ended, terminates the body. If the previous write was partial, w.unwritten
// holds the remainder, and chunks must not be copied again.
func (w *FeedResponse) send(chunks []Chunk, ended, mayWait bool) (done bool, err error) {
	if len(w.unwritten) > 0 {
		flushed, err := w.flush(mayWait)
		if err != nil || !flushed {
			return flushed, err
		}
		if w.finished() || !ended {
			return true, nil
		}
		chunks = nil // they have now been written, and only the end of the body remains
	}
	if !mayWait && w.needsSeveralWrites(chunks) {
		return false, nil
	}
	w.sent.recordChunks(chunks)
	if w.isOneShared(chunks) {
		w.unwritten = chunks[0].framed()
		if ended {
			w.endBody()
			w.unwritten = chunks[0].withEnd()
		}
		return w.flush(mayWait)
	}
	if err := w.encode(chunks, ended); err != nil {
		return true, err
	}
	return w.flush(mayWait)
}

// encode copies chunks and the body terminator into w.unwritten. Large batches are partly written along the way.
func (w *FeedResponse) encode(chunks []Chunk, ended bool) error {
	err := w.encodeChunks(chunks)
	endedEarly := errors.Is(err, errFeedEnded)
	if err != nil && !endedEarly {
		return err
	}
	if ended || endedEarly {
		w.endBody()
	}
	if w.out != nil {
		w.unwritten = w.out.bytes
	}
	return nil
}

// needsSeveralWrites reports whether chunks are too large for one write, so that encodeChunks would
// wait for the client.
func (w *FeedResponse) needsSeveralWrites(chunks []Chunk) bool {
	if w.isOneShared(chunks) {
		return false
	}
	size := 0
	if w.out != nil {
		size = len(w.out.bytes)
	}
	for _, c := range chunks {
		size += len(w.encoded(c))
		if size > MaxPooled {
			return true
		}
	}
	return false
}

// isOneShared reports whether the next write is a single chunk, which then need not be copied.
func (w *FeedResponse) isOneShared(chunks []Chunk) bool {
	return len(chunks) == 1 && w.chunked && w.out == nil
}

// closeConn ends the feed and closes the connection, which wakes the goroutine that reads it. If the
// end of the body was not written, the client sees that the response is incomplete.
func (w *FeedResponse) closeConn() {
	w.end()
	_ = w.conn.serverConn.Close()
}

// end marks the feed as closed, which prevents further writes.
func (w *FeedResponse) end() {
	w.state = feedClosed
	w.feed.Close()
	w.server.removeFeed(w)
}

// stop ends the feed for a server shutdown, after any write in progress has completed.
func (w *FeedResponse) stop() {
	w.stopping.Store(true)
	w.feed.Close()
	go w.sendEnd()
}

// sendEnd terminates the body, and waits until that has been written.
func (w *FeedResponse) sendEnd() {
	const ended, mayWait = true, true
	w.Send(nil, ended, mayWait)
}

// errFeedEnded is returned when a feed ends while several chunks are being written. The body ends
// after the chunks that were written, and the client continues from there.
var errFeedEnded = errors.New("feed ended")

// encodeChunks appends chunks to w.out and flushes it whenever it grows large. A large chunk is written without a copy,
// because many feeds may share it. The whole batch is limited by LargeResponseTimeout.
func (w *FeedResponse) encodeChunks(chunks []Chunk) error {
	var batchDeadline time.Time
	for i, chunk := range chunks {
		rest := w.encoded(chunk)
		chunks[i] = nil // free it, unless other responses share it
		if len(rest) <= MaxPooled {
			if w.out == nil {
				w.out = newBuffer()
			}
			w.out.bytes = append(w.out.bytes, rest...)
			rest = nil
			if len(w.out.bytes) <= MaxPooled {
				continue
			}
		}
		if batchDeadline.IsZero() {
			batchDeadline = time.Now().Add(LargeResponseTimeout)
		}
		if err := w.flushUntil(batchDeadline, rest); err != nil {
			return err
		}
		if w.stopping.Load() {
			return errFeedEnded
		}
	}
	return nil
}

// encoded returns a chunk with the framing that this response uses.
func (w *FeedResponse) encoded(c Chunk) []byte {
	if w.chunked {
		return c.framed()
	}
	return c.payload()
}

// endBody appends the body terminator to w.out once the feed has ended. An unchunked body is terminated
// by closing the connection instead.
func (w *FeedResponse) endBody() {
	w.server.removeFeed(w)
	w.state = feedEnding
	sharedChunkPending := w.out == nil && len(w.unwritten) > 0
	if !w.chunked || sharedChunkPending {
		return // no terminator is needed, or the pending chunk already includes it
	}
	if w.out == nil {
		w.out = newBuffer()
	}
	w.out.bytes = append(w.out.bytes, lastChunk...)
}

// finish is called after the body terminator has been written.
func (w *FeedResponse) finish() {
	w.endedAt = time.Now()
	w.conn.setIdle()
	if !w.keepConn {
		// The client may still be sending, so the reader closes the connection with closeGracefully.
		w.end()
		w.conn.wakeReader()
		return
	}
	w.state = feedDone
}

// flush writes the pending bytes. If mayWait is false, it writes only as much as the socket accepts without blocking.
// It returns an error if the client reads nothing for WriteTimeout; the caller must then close the connection.
func (w *FeedResponse) flush(mayWait bool) (done bool, err error) {
	if len(w.unwritten) > 0 {
		until := time.Now().Add(w.server.limits.WriteTimeout)
		n, err := w.conn.writeUntil(w.unwritten, until, mayWait)
		if err != nil {
			return true, err
		}
		w.unwritten = w.unwritten[n:]
	}
	if len(w.unwritten) > 0 {
		return false, nil
	}
	w.unwritten = nil
	if w.out != nil {
		w.out.release()
		w.out = nil
	}
	if w.state == feedEnding {
		w.finish()
	}
	return true, nil
}

// flushUntil writes and releases w.out, and then writes rest. It fails at until or after WriteTimeout, whichever comes
// first.
func (w *FeedResponse) flushUntil(until time.Time, rest []byte) (err error) {
	if next := time.Now().Add(w.server.limits.WriteTimeout); next.Before(until) {
		until = next
	}
	if w.out != nil {
		_, err = w.conn.writeUntil(w.out.bytes, until, true /* mayWait */)
		w.out.release()
		w.out = nil
	}
	if err == nil && len(rest) > 0 {
		_, err = w.conn.writeUntil(rest, until, true /* mayWait */)
	}
	return err
}

// appendHead appends the status line and the headers of the response, including the blank line that ends them.
func (w *FeedResponse) appendHead(dst []byte) []byte {
	dst = append(dst, "HTTP/1.1 200 OK\r\nDate: "...)
	dst = fasthttp.AppendHTTPDate(dst, time.Now())
	addHeader := func(name, value string) {
		dst = append(dst, "\r\n"...)
		dst = append(dst, name...)
		dst = append(dst, ": "...)
		dst = append(dst, value...)
	}
	addHeader("Content-Type", TypeJSON)
	corsHeaders(w.origin, addHeader)
	dst = w.feed.AppendHeaders(dst)
	if w.chunked {
		dst = append(dst, "\r\nTransfer-Encoding: chunked"...)
	}
	if !w.keepConn {
		dst = append(dst, "\r\nConnection: close"...)
	}
	return append(dst, "\r\n\r\n"...)
}

type buffer struct{ bytes []byte }

var buffers = sync.Pool{New: func() any { return new(buffer) }}

func newBuffer() *buffer { return buffers.Get().(*buffer) }

func (b *buffer) release() {
	b.bytes = b.bytes[:0]
	if cap(b.bytes) > MaxPooled {
		b.bytes = nil
	}
	buffers.Put(b)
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
