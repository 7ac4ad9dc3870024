package httpd

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// This file reads a client's connection during a watch, and the watch that the client asks for next.

// readConn reads the connection until the watch has ended and the client's next request has begun. It
// returns false if the connection is to be closed instead.
func (w *clientWatch) readConn() (again bool) {
	for {
		if done, again := w.checkRead(); done {
			return again
		}
		err := w.conn.readMore()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			// The deadline is the idle timeout after the watch. During the watch checkRead sets it anew.
			w.conn.readDeadline.current = longAgo
		case errors.Is(err, io.EOF):
			return w.endHalfClosed()
		case err != nil:
			return false
		}
	}
}

// endHalfClosed ends the watch of a client that has closed its half of the connection, as etcd does.
// The client may still read: then it gets the end of the body, and the responses to the requests that
// it sent after the watch.
func (w *clientWatch) endHalfClosed() (again bool) {
	w.watcher.Close()
	w.Receive(nil, true, true)
	done, again := w.checkRead()
	return done && again
}

// checkRead is called before each read. If done is true, readConn returns again. Otherwise checkRead
// notes whether a next request has begun, and sets the read deadline.
func (w *clientWatch) checkRead() (done, again bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c, now := w.conn, time.Now()
	idleSince := now
	if w.woken {
		w.woken, c.readDeadline.current = false, longAgo
	}
	switch {
	case w.state == watchClosed:
		return true, false
	case w.state == watchDone && len(c.buffered) > 0:
		return true, true
	case w.state == watchDone && w.server.stopping():
		return true, false
	case w.state == watchDone:
		if idleSince = w.endedAt; now.Sub(idleSince) >= w.server.limits.IdleTimeout-w.server.deadlineSlack {
			return true, false
		}
	case len(c.buffered) > maxPipelined:
		w.end() // the connection is closed later: the client may not have read earlier answers
		return true, false
	default:
		w.pipelined = len(c.buffered) > 0
	}
	// With the lock held, so that a wakeReader at the end of the watch comes after it.
	if c.readUntil(idleSince.Add(w.server.limits.IdleTimeout)) != nil {
		return true, false
	}
	return false, false
}

// nextWatch begins the next watch on a hijacked connection. Giving the connection back to fasthttp for
// it would cost as much as the watch itself. It returns nil for all other requests, and for a watch
// that is refused: they stay in c.buffered, and fasthttp reads them, after which they pass through
// Server.route again.
func (s *Server) nextWatch(c *hijackedConn) *clientWatch {
	if !bytes.HasPrefix(c.buffered, watchPrefix) {
		return nil
	}
	head := headReaders.Get().(*headReader)
	defer headReaders.Put(head)
	length, ok := head.read(c.buffered)
	if !ok {
		return nil
	}
	r := s.newRequest(&head.header, c.serverConn, c.client)
	defer r.release()
	if s.route(r) != routed || r.Route == nil || r.Route.Read != node.PerKey || r.Route.NextWatch == nil || r.Member == nil {
		return nil
	}
	w, ok := r.Route.NextWatch(r)
	if !ok {
		return nil
	}
	c.buffered = c.buffered[:copy(c.buffered, c.buffered[length:])]
	s.requests.countWatch()
	return r.newClientWatch(w)
}

var watchPrefix = []byte("GET ")

// headReader parses the head of a request with fasthttp's parser.
type headReader struct {
	source   bytes.Reader
	buffered *bufio.Reader
	header   fasthttp.RequestHeader
	uri      fasthttp.URI
}

var headReaders = sync.Pool{New: func() any {
	r := new(headReader)
	r.buffered = bufio.NewReaderSize(&r.source, nextHeadBytes)
	return r
}}

// read parses the head at the beginning of b into r.header and returns its length. It returns false
// if the head is incomplete or the request has a body.
func (r *headReader) read(b []byte) (length int, ok bool) {
	r.source.Reset(b)
	r.buffered.Reset(&r.source)
	h := &r.header
	if h.Read(r.buffered) != nil || h.ContentLength() > 0 || h.ContentLength() == -1 || len(h.Peek("Expect")) > 0 ||
		r.uri.Parse(h.Host(), h.RequestURI()) != nil {
		return 0, false
	}
	return len(b) - r.source.Len() - r.buffered.Buffered(), true
}
