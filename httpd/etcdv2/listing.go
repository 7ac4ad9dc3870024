package etcdv2

import (
	"io"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/kernel/tree"
)

// lister encodes a node and, for a directory, its children. It either buffers the whole listing in out, up to a limit,
// or emits it in pieces, so its memory use is independent of the size of the store.
type lister struct {
	view      *kernel.View
	recursive bool
	visible   func(*tree.Node) bool // see node.Listing
	out       []byte
	limit     int
	tooLong   bool               // the limit was exceeded, so out is incomplete
	emit      func([]byte) error // writes a piece of the listing; if nil, everything is buffered in out
	err       error
}

// list encodes the whole response to a GET. limit is the number of bytes to buffer before flushing.
func (w *lister) list(n *tree.Node, limit int) {
	w.limit = limit
	w.out = append(w.out, `{"action":"get","node":`...)
	w.appendNode(n, true /* withChildren */)
	w.out = append(w.out, '}', '\n')
}

// appendNode encodes n and, if withChildren is set, its children. It returns false if the listing must stop.
func (w *lister) appendNode(n *tree.Node, withChildren bool) bool {
	if len(n.Value) > w.limit {
		return w.appendLargeKey(n)
	}
	w.out = appendNodeOpen(w.out, n, w.view.Clock, false /* removed */)
	if n.Dir && withChildren && !w.appendChildren(n.Path) {
		return false
	}
	w.out = appendNodeClose(w.out, n)
	return w.flushIfLarge()
}

// appendLargeKey is appendNode for a value that exceeds the limit by itself. It encodes the value in pieces.
func (w *lister) appendLargeKey(n *tree.Node) bool {
	if w.emit == nil {
		w.tooLong = true
		return false
	}
	w.out = append(w.out, `{"key":`...)
	w.out = appendString(w.out, n.Path)
	w.out = append(w.out, `,"value":"`...)
	for rest := n.Value; rest != ""; {
		end := pieceEnd(rest, w.limit/4)
		w.out = appendEscaped(w.out, rest[:end])
		rest = rest[end:]
		if !w.flushIfLarge() {
			return false
		}
	}
	w.out = append(w.out, '"')
	w.out = appendExpiration(w.out, n, w.view.Clock)
	w.out = appendNodeClose(w.out, n)
	return true
}

// pieceEnd returns the first position after offset at which s can be split without dividing a character.
func pieceEnd(s string, offset int) int {
	end := min(offset+1, len(s))
	for end < min(offset+utf8.UTFMax, len(s)) && !utf8.RuneStart(s[end]) {
		end++
	}
	return end
}

// appendChildren encodes the "nodes" field of a directory, unless it has no visible children. It returns false if the
// listing must stop.
func (w *lister) appendChildren(dir string) bool {
	opened, ok := false, true
	w.view.Children(dir, func(child *tree.Node) bool {
		if child.Hidden() || w.visible != nil && !w.visible(child) {
			return true
		}
		if opened {
			w.out = append(w.out, ',')
		} else {
			w.out = append(w.out, `,"nodes":[`...)
		}
		opened = true
		ok = w.appendNode(child, w.recursive)
		return ok
	})
	if opened {
		w.out = append(w.out, ']')
	}
	return ok
}

// flushIfLarge emits w.out if it exceeds the limit. It returns false if the listing must stop, because emit is nil or
// has failed.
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

// streamListing responds with a listing that is encoded while it is written.
func streamListing(ctx *fasthttp.RequestCtx, r *httpd.Request, root *tree.Node, w lister) {
	// A piece is emitted only after it has exceeded the chunk size, so leave room for the excess.
	const bufferBytes = httpd.ChunkBytes + httpd.ChunkBytes/4
	writeListing := func(to io.Writer) error {
		w.out = make([]byte, 0, bufferBytes)
		w.emit = func(piece []byte) error {
			_, err := to.Write(piece)
			return err
		}
		w.list(root, httpd.ChunkBytes)
		if w.err != nil {
			return w.err
		}
		return w.emit(w.out) // the last piece
	}
	r.Stream(ctx, httpd.Body{Timeout: httpd.LargeResponseTimeout, Write: writeListing})
}

// chunkedBody is a response body that is sent as a single chunk.
type chunkedBody struct{ content []byte }

// WriteTo implements io.WriterTo.
func (b *chunkedBody) WriteTo(to io.Writer) (int64, error) {
	n, err := to.Write(b.content)
	return int64(n), err
}

// Len returns the length of the body, which the server records as load.
func (b *chunkedBody) Len() int { return len(b.content) }

// SupportsBodyWriteTo implements fasthttp.BodyWriterTo.
func (b *chunkedBody) SupportsBodyWriteTo() bool { return true }

// Read implements io.Reader, which fasthttp requires but does not call.
func (b *chunkedBody) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }
