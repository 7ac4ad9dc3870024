package httpd

import (
	"bytes"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/kernel/tree"
	"holdfast/node/watch"
)

// EventFormat is an API's encoding of watches. An event is encoded once and shared by all watches, so all watches of a
// key space must use the same format.
type EventFormat interface {
	// AppendEvent appends an event and a newline.
	AppendEvent(dst []byte, e *tree.Event) []byte
	// AppendHeaders appends the API's response headers, each preceded by CRLF. See [AppendHeader].
	AppendHeaders(dst []byte, w *watch.Watcher) []byte
}

// Watch is a started watch that is ready to be sent to a client.
type Watch struct {
	Watcher *watch.Watcher
	// Stream keeps the response open after the first event.
	Stream bool
	Format EventFormat
}

// ServeWatch responds with the events of a watch, and closes the watcher. It sends the headers immediately, so that the
// client learns the index at which the watch starts.
func (r *Request) ServeWatch(ctx *fasthttp.RequestCtx, w Watch) {
	r.server.hijack(ctx, r.newClientWatch(w).serve, w.Watcher.Close)
}

func (r *Request) newClientWatch(w Watch) *clientWatch {
	s, h := r.server, r.Header
	return &clientWatch{
		server:   s,
		watcher:  w.Watcher,
		format:   w.Format,
		origin:   s.browsers.allowedOrigin(h),
		stream:   w.Stream,
		chunked:  h.IsHTTP11(),
		keepConn: h.IsHTTP11() && !h.ConnectionClose() && !s.stopping(),
	}
}

// clientWatch is a watch on a client connection: either a long poll, which ends with the first event, or a stream.
//
// The connection's goroutine runs serve, which writes the headers and past events and then reads until the client
// disconnects or sends another request. Later events are written by the goroutines that call Receive. mu serializes the
// writes.
type clientWatch struct {
	server   *Server
	watcher  *watch.Watcher
	format   EventFormat
	conn     *hijackedConn
	origin   string // see BrowserPolicy.allowedOrigin
	stream   bool
	chunked  bool
	keepConn bool // the connection can serve further requests after this response

	stopping atomic.Bool // the server is shutting down

	mu        sync.Mutex // held during writes; guards the fields below
	state     watchState
	out       *buffer // encoded events
	unwritten []byte  // pending bytes of out or of a shared event
	endedAt   time.Time
	pipelined bool // the client sent its next request before the watch ended
	woken     bool // the reading goroutine was woken because the watch ended
}

// watchState is the state of a clientWatch. A watch never returns to an earlier state.
type watchState uint8

const (
	watchWaiting watchState = iota // waiting for events
	watchEnding                    // unwritten contains the end of the body
	watchDone                      // the response is complete, and the connection is kept
	watchClosed                    // the connection is closed, or its reader is about to close it
)

// serve serves a watch and any further watches on the same connection. It returns true if the client then sent a
// request that fasthttp must serve.
func (w *clientWatch) serve(c *hijackedConn) (again bool) {
	for w != nil {
		if !w.serveOne(c) {
			return false
		}
		w = w.server.nextWatch(c)
	}
	return true
}

func (w *clientWatch) serveOne(c *hijackedConn) (again bool) {
	w.conn = c
	c.idleSince.Store(notIdle)
	defer w.close()
	return w.begin() && w.readConn()
}

// begin sends the response headers and any past events.
func (w *clientWatch) begin() (ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pipelined = len(w.conn.buffered) > 0
	w.out = newBuffer()
	w.out.bytes = w.appendHead(w.out.bytes)
	events, ended := w.watcher.Take()
	if w.encode(events, ended) != nil {
		return false
	}
	if _, err := w.flush(true); err != nil {
		return false
	}
	if !ended {
		w.server.addWatch(w)
		w.watcher.Deliver(w)
	}
	return true
}

// close ends the watch if it has not finished. It waits for any write in progress, so a client that has only
// half-closed the connection still receives the whole event.
func (w *clientWatch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.finished() {
		w.closeConn()
	}
}

// finished reports whether the watch has stopped writing.
func (w *clientWatch) finished() bool { return w.state >= watchDone }

// Receive implements watch.Receiver. It recovers from a panic by closing the connection.
func (w *clientWatch) Receive(events []*watch.SharedEvent, ended, mayWait bool) (done bool) {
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
		if fault := recover(); fault != nil {
			w.server.logPanic(fault)
			w.closeConn()
			done = true
		}
	}()
	done, err := w.send(events, ended, mayWait)
	switch {
	case err != nil:
		w.closeConn()
		return true
	case w.state == watchDone && (w.pipelined || w.server.stopping()):
		w.woken = true
		w.conn.wakeReader()
	}
	return done
}

// send writes events and, if the watch has ended, terminates the body. If the previous write was partial, w.unwritten
// holds the remainder, and events must not be encoded again.
func (w *clientWatch) send(events []*watch.SharedEvent, ended, mayWait bool) (done bool, err error) {
	if len(w.unwritten) > 0 {
		if done, err := w.flush(mayWait); err != nil || !done || w.finished() || !ended {
			return done, err
		}
		events = nil
	}
	if !mayWait && w.needsSeveralWrites(events) {
		return false, nil
	}
	if w.isOneShared(events) {
		e := chunkedOf(events[0], w.format) // encoded once for all watches
		w.unwritten = e.chunk()
		if ended {
			w.endBody()
			w.unwritten = e.withEnd()
		}
		return w.flush(mayWait)
	}
	if err := w.encode(events, ended); err != nil {
		return true, err
	}
	return w.flush(mayWait)
}

// encode encodes events and the body terminator into w.unwritten. Large batches are partly written along the way.
func (w *clientWatch) encode(events []*watch.SharedEvent, ended bool) error {
	if err := w.encodeEvents(events); errors.Is(err, errWatchEnded) {
		ended = true
	} else if err != nil {
		return err
	}
	if ended {
		w.endBody()
	}
	if w.out != nil {
		w.unwritten = w.out.bytes
	}
	return nil
}

// needsSeveralWrites reports whether events are too large for one write, so that encodeEvents would
// wait for the client. It encodes only as many events as fit into one write.
func (w *clientWatch) needsSeveralWrites(events []*watch.SharedEvent) bool {
	if !w.stream || w.isOneShared(events) {
		return false
	}
	size := 0
	if w.out != nil {
		size = len(w.out.bytes)
	}
	for _, e := range events {
		size += len(w.encoded(e))
		if size > MaxPooled {
			return true
		}
	}
	return false
}

// isOneShared reports whether the next write is a single event, in the encoding that all watches
// share.
func (w *clientWatch) isOneShared(events []*watch.SharedEvent) bool {
	return len(events) == 1 && w.chunked && w.out == nil
}

// closeConn ends the watch and closes the connection, which wakes the goroutine that reads it. If the
// end of the body was not written, the client sees that the response is incomplete.
func (w *clientWatch) closeConn() {
	w.end()
	_ = w.conn.serverConn.Close()
}

// end marks the watch as closed, which prevents further writes.
func (w *clientWatch) end() {
	w.state = watchClosed
	w.watcher.Close()
	w.server.removeWatch(w)
}

// stop ends the watch for a server shutdown, after any write in progress has completed.
func (w *clientWatch) stop() {
	w.stopping.Store(true)
	w.watcher.Close()
	go w.Receive(nil, true, true)
}

// errWatchEnded is returned when a watch ends while several events are being written. The body ends
// after the events that were written, and the client continues from there.
var errWatchEnded = errors.New("watch ended")

// encodeEvents appends events to w.out and flushes it whenever it grows large, so each watch buffers little more than
// one event. The whole batch is limited by LargeResponseTimeout.
func (w *clientWatch) encodeEvents(events []*watch.SharedEvent) error {
	var until time.Time
	for i, e := range events {
		if w.out == nil {
			w.out = newBuffer()
		}
		w.out.bytes = append(w.out.bytes, w.encoded(e)...)
		events[i] = nil // free it: events replayed from the history are not shared with other watches
		if len(w.out.bytes) <= MaxPooled || !w.stream {
			continue
		}
		if until.IsZero() {
			until = time.Now().Add(LargeResponseTimeout)
		}
		if err := w.flushUntil(until); err != nil {
			return err
		}
		if w.stopping.Load() {
			return errWatchEnded
		}
	}
	return nil
}

// encoded returns an event with the framing that this watch's response uses.
func (w *clientWatch) encoded(event *watch.SharedEvent) []byte {
	e := chunkedOf(event, w.format)
	if w.chunked {
		return e.chunk()
	}
	return e.json()
}

// endBody appends the body terminator to w.out once the watch expects no more events. An unchunked body is terminated
// by closing the connection instead.
func (w *clientWatch) endBody() {
	w.server.removeWatch(w)
	w.state = watchEnding
	if !w.chunked || w.out == nil && len(w.unwritten) > 0 {
		return // no terminator is needed, or the pending event already includes it
	}
	if w.out == nil {
		w.out = newBuffer()
	}
	w.out.bytes = append(w.out.bytes, lastChunk...)
}

// finish is called after the body terminator has been written.
func (w *clientWatch) finish() {
	w.endedAt = time.Now()
	w.conn.setIdle()
	if !w.keepConn {
		// The client may still be sending, so the reader closes the connection with closeGracefully.
		w.end()
		w.conn.wakeReader()
		return
	}
	w.state = watchDone
}

// flush writes the pending bytes. If mayWait is false, it writes only as much as the socket accepts without blocking.
// It returns an error if the client reads nothing for WriteTimeout; the caller must then close the connection.
func (w *clientWatch) flush(mayWait bool) (done bool, err error) {
	if n := len(w.unwritten); n > 0 {
		if n, err = w.conn.writeUntil(w.unwritten, time.Now().Add(w.server.limits.WriteTimeout), mayWait); err != nil {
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
	if w.state == watchEnding {
		w.finish()
	}
	return true, nil
}

// flushUntil writes and releases w.out. The write fails at until or after WriteTimeout, whichever comes first.
func (w *clientWatch) flushUntil(until time.Time) error {
	if next := time.Now().Add(w.server.limits.WriteTimeout); next.Before(until) {
		until = next
	}
	_, err := w.conn.writeUntil(w.out.bytes, until, true)
	w.out.release()
	w.out = nil
	return err
}

func (w *clientWatch) appendHead(dst []byte) []byte {
	dst = append(dst, "HTTP/1.1 200 OK\r\nDate: "...)
	dst = fasthttp.AppendHTTPDate(dst, time.Now())
	add := func(name, value string) {
		dst = append(append(append(append(dst, "\r\n"...), name...), ": "...), value...)
	}
	add("Content-Type", TypeJSON)
	corsHeaders(w.origin, add)
	dst = w.format.AppendHeaders(dst, w.watcher)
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

// chunkedEvent is an event as the only chunk of a body, followed by the end of the body:
//
//	length in hex CRLF event CRLF 0 CRLF CRLF
//
// It is encoded once for all watches. Each watch sends the part that it needs.
type chunkedEvent []byte

const (
	lastChunk = "0\r\n\r\n"
	// maxLengthLine is the longest first line of a chunk: eight digits and CRLF.
	maxLengthLine = 10
)

// encodeChunked encodes a chunkedEvent into a new buffer.
func encodeChunked(format EventFormat, e *tree.Event) []byte {
	const after = "\r\n" + lastChunk
	b := format.AppendEvent(make([]byte, maxLengthLine), e)
	var line [maxLengthLine]byte
	length := append(strconv.AppendUint(line[:0], uint64(len(b)-maxLengthLine), 16), "\r\n"...)
	from := maxLengthLine - len(length)
	copy(b[from:], length)
	return append(b, after...)[from:]
}

// chunkedOf returns an event's chunked encoding, which is computed once and shared by all watches.
func chunkedOf(event *watch.SharedEvent, format EventFormat) chunkedEvent {
	return event.Encoded(func(e *tree.Event) []byte { return encodeChunked(format, e) })
}

// withEnd returns the event as a chunk, followed by the body terminator.
func (e chunkedEvent) withEnd() []byte { return e }

// chunk returns the event as a chunk.
func (e chunkedEvent) chunk() []byte { return e[:len(e)-len(lastChunk)] }

// json returns the event without the chunk framing.
func (e chunkedEvent) json() []byte {
	return e[bytes.IndexByte(e, '\n')+1 : len(e)-len("\r\n"+lastChunk)]
}
