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
	"holdfast/node/load"

	"github.com/valyala/fasthttp"
)

// This file implements reading from a connection during a feed, including the fast path for the client's next feed.

// readConn reads the connection until the feed has ended and the client's next request has begun. It
// returns false if the connection is to be closed instead.
func (w *FeedResponse) readConn() (again bool) {
	for {
		if done, again := w.checkRead(); done {
			return again
		}
		err := w.conn.readMore()
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			// The idle timeout applies only after the feed. While the feed is open, checkRead extends the deadline.
			w.conn.readDeadline.current = longAgo
		case errors.Is(err, io.EOF):
			return w.endHalfClosed()
		case err != nil:
			return false
		}
	}
}

// endHalfClosed ends the feed of a client that has half-closed the connection, as etcd does. The client can still read
// the end of the body and the responses to any pipelined requests.
func (w *FeedResponse) endHalfClosed() (again bool) {
	w.feed.Close()
	w.sendEnd()
	done, again := w.checkRead()
	return done && again
}

// checkRead runs before each read. If done is true, reading must stop, and again reports whether the connection has
// another request to serve. Otherwise checkRead records whether another request has begun, and sets the read deadline.
func (w *FeedResponse) checkRead() (done, again bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.conn
	now := time.Now()
	idleSince := now
	if w.woken {
		w.woken = false
		c.readDeadline.current = longAgo // the deadline that wakeReader has set
	}

	switch {
	case w.state == feedClosed:
		return true, false
	case w.state == feedDone && len(c.buffered) > 0:
		return true, true
	case w.state == feedDone && w.server.stopping():
		return true, false
	case w.state == feedDone:
		idleSince = w.endedAt
		if now.Sub(idleSince) >= w.server.limits.IdleTimeout-w.server.deadlineSlack {
			return true, false
		}
	case len(c.buffered) > maxPipelined:
		w.end() // close later, because the client may not have read earlier responses
		return true, false
	default:
		w.pipelined = len(c.buffered) > 0
	}
	// Set the deadline with the lock held, so that it cannot overwrite the deadline that wakeReader sets when the feed
	// ends.
	if c.readUntil(idleSince.Add(w.server.limits.IdleTimeout)) != nil {
		return true, false
	}
	return false, false
}

// nextFeed starts the next feed directly on a hijacked connection, because handing the connection back to fasthttp
// would cost as much as the feed itself. It returns nil for other requests and for rejected feeds. Those remain in
// c.buffered and are served by fasthttp.
func (s *Server) nextFeed(c *hijackedConn) *FeedResponse {
	if !bytes.HasPrefix(c.buffered, feedPrefix) {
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
	if s.route(r) != routed || r.Route == nil {
		return nil
	}
	hasFastPath := r.Route.Read == node.PerKey && r.Route.NextFeed != nil
	if !hasFastPath || r.Member == nil {
		return nil
	}
	feed, ok := r.Route.NextFeed(r)
	if !ok {
		return nil
	}

	// Remove the request from the buffer only now that fasthttp will not have to serve it.
	remaining := copy(c.buffered, c.buffered[length:])
	c.buffered = c.buffered[:remaining]
	s.requests.countFeed()
	r.user = c.identify(r.KeyCaller()).User
	response := r.newFeedResponse(feed)
	usage := load.Usage{Requests: 1, ReceivedBytes: float64(len(r.Header.RequestURI()))}
	s.node.Meter().Record(&response.sent.activity, usage)
	return response
}

var feedPrefix = []byte("GET ")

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
	if h.Read(r.buffered) != nil {
		return 0, false
	}
	if hasBody(h) || len(h.Peek("Expect")) > 0 {
		return 0, false
	}
	if r.uri.Parse(h.Host(), h.RequestURI()) != nil {
		return 0, false
	}
	unread := r.source.Len() + r.buffered.Buffered()
	return len(b) - unread, true
}
