package httpd

import (
	"io"
	"net"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
)

// lister encodes a node and, for a directory, its children. It either collects the whole listing in
// out, up to a limit, or passes it on in pieces. So its memory does not grow with the size of the
// store.
type lister struct {
	view      *kernel.View
	recursive bool
	visible   func(*kernel.Node) bool // see keysRequest
	out       []byte
	limit     int
	tooLong   bool               // the limit was passed; out is incomplete
	emit      func([]byte) error // writes a piece of the listing; nil: collect everything in out
	err       error
}

// list encodes the whole response to a GET. The limit is in bytes.
func (w *lister) list(n *kernel.Node, limit int) {
	w.limit = limit
	w.out = append(w.out, `{"action":"get","node":`...)
	w.node(n, true)
	w.out = append(w.out, '}', '\n')
}

// node encodes n. It returns false if the listing cannot be continued.
func (w *lister) node(n *kernel.Node, withNodes bool) bool {
	w.out = appendNodeOpen(w.out, n, w.view.Clock, false)
	if n.Dir && withNodes && !w.nodes(n.Path) {
		return false
	}
	w.out = appendNodeClose(w.out, n)
	return w.flushIfLarge()
}

func (w *lister) nodes(dir string) bool {
	some, ok := false, true
	w.view.Children(dir, func(child *kernel.Node) bool {
		if child.Hidden() || w.visible != nil && !w.visible(child) {
			return true
		}
		if some {
			w.out = append(w.out, ',')
		} else {
			w.out = append(w.out, `,"nodes":[`...)
		}
		some = true
		ok = w.node(child, w.recursive)
		return ok
	})
	if some {
		w.out = append(w.out, ']')
	}
	return ok
}

// flushIfLarge writes w.out with emit if it is longer than the limit. Without emit it gives up. It
// returns false if the listing cannot be continued.
func (w *lister) flushIfLarge() bool {
	switch {
	case len(w.out) <= w.limit:
		return true
	case w.emit == nil:
		w.tooLong = true
		return false
	}
	w.err = w.emit(w.out)
	w.out = w.out[:0]
	return w.err == nil
}

// largeListing is a response body that is encoded while it is written, by the connection's
// goroutine.
type largeListing struct {
	node      *kernel.Node
	view      *kernel.View
	recursive bool
	visible   func(*kernel.Node) bool // see keysRequest
	// renew sets a new write deadline before each piece.
	renew func() error
}

// sendLarge answers with a listing that may be large.
func (s *Server) sendLarge(ctx *fasthttp.RequestCtx, n *kernel.Node, v *kernel.View, q *keysRequest) {
	body := &largeListing{node: n, view: v, recursive: q.recursive, visible: q.visible}
	if ctx.Request.Header.IsHTTP11() {
		conn := ctx.Conn()
		body.renew = s.deadlineRenewer(conn, largeResponseTimeout)
		ctx.Response.SetBodyStream(body, -1)
		return
	}
	// HTTP/1.0 has no chunks: the response ends with the connection.
	head, headOnly := appendHead(nil, ctx), ctx.IsHead()
	s.hijack(ctx, func(c *hijackedConn) bool {
		body.renew = s.deadlineRenewer(c.serverConn, largeResponseTimeout)
		if body.renew() != nil {
			return false
		}
		if _, err := c.Write(head); err == nil && !headOnly {
			_, _ = body.WriteTo(c.serverConn) // a slow client gets a truncated response
		}
		return false
	}, func() {})
}

// deadlineRenewer returns a function that moves a connection's write deadline to WriteTimeout from
// now. The deadline never goes beyond the timeout, which counts from the call of deadlineRenewer.
func (s *Server) deadlineRenewer(c net.Conn, timeout time.Duration) func() error {
	end := time.Now().Add(timeout)
	return func() error {
		next := time.Now().Add(s.limits.WriteTimeout)
		if next.After(end) {
			next = end
		}
		return c.SetWriteDeadline(next)
	}
}

// WriteTo implements io.WriterTo, which fasthttp calls because of SupportsBodyWriteTo.
func (b *largeListing) WriteTo(to io.Writer) (written int64, err error) {
	w := lister{view: b.view, recursive: b.recursive, visible: b.visible, out: make([]byte, 0, chunkBytes+chunkBytes/4)}
	w.emit = func(piece []byte) error {
		if err := b.renew(); err != nil {
			return err
		}
		n, err := to.Write(piece)
		written += int64(n)
		return err
	}
	w.list(b.node, chunkBytes)
	if w.err != nil {
		return written, w.err
	}
	return written, w.emit(w.out)
}

// SupportsBodyWriteTo implements fasthttp.BodyWriterTo.
func (b *largeListing) SupportsBodyWriteTo() bool { return true }

// Read is there for io.Reader's sake only.
func (b *largeListing) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

// chunkedBody is a response body that is sent as a single chunk.
type chunkedBody struct{ content []byte }

// WriteTo implements io.WriterTo.
func (b *chunkedBody) WriteTo(to io.Writer) (int64, error) {
	n, err := to.Write(b.content)
	return int64(n), err
}

// SupportsBodyWriteTo implements fasthttp.BodyWriterTo.
func (b *chunkedBody) SupportsBodyWriteTo() bool { return true }

// Read is there for io.Reader's sake only.
func (b *chunkedBody) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }
