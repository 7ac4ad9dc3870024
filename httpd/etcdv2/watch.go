package etcdv2

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/watch"

	"github.com/valyala/fasthttp"
)

// serveWatch serves a GET with wait=true.
func (h *handler) serveWatch(ctx *fasthttp.RequestCtx, r *httpd.Request, q node.WatchQuery) {
	w, err := r.Member.Watch(r.KeyCaller(), q)
	if err != nil {
		sendKeysError(ctx, r, err)
		return
	}
	r.ServeWatch(ctx, httpd.Watch{Watcher: w, Stream: q.Stream, Format: h})
}

// nextWatch implements httpd.Route.NextWatch.
func (h *handler) nextWatch(r *httpd.Request) (httpd.Watch, bool) {
	x, invalid := parseKeys(r, nil)
	defer x.release()
	if invalid != nil || !x.request.watches() {
		return httpd.Watch{}, false
	}
	w, err := r.Member.Watch(r.KeyCaller(), x.request.watchQuery())
	return httpd.Watch{Watcher: w, Stream: x.request.stream, Format: h}, err == nil
}

// AppendEvent implements httpd.EventFormat.
func (h *handler) AppendEvent(dst []byte, e *kernel.Event) []byte {
	return appendEvent(slices.Grow(dst, eventBytes(e)), e, false)
}

// AppendHeaders implements httpd.EventFormat.
func (h *handler) AppendHeaders(dst []byte, w *watch.Watcher) []byte {
	dst = append(append(append(append(dst, "\r\n"...), headerClusterID...), ": "...), h.clusterID()...)
	dst = httpd.AppendHeader(dst, headerEtcdIndex, uint64(w.Index))
	dst = httpd.AppendHeader(dst, headerRaftIndex, uint64(w.LogIndex))
	return httpd.AppendHeader(dst, headerRaftTerm, w.Term)
}

// forwardKeys forwards a key request from a client agent.
func forwardKeys(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	x, invalid := parseKeys(r, nil)
	defer x.release()
	if invalid == nil && ctx.IsGet() && x.request.watches() {
		r.ForwardWatch(ctx, &cursor{next: x.request.waitIndex, stream: x.request.stream})
	} else {
		r.Forward(ctx)
	}
}

// cursor implements httpd.Cursor by tracking the waitIndex of a forwarded watch.
type cursor struct {
	next   uint64 // the index at which the watch resumes
	stream bool
}

// Start implements httpd.Cursor.
func (c *cursor) Start(h http.Header) error {
	if c.next != 0 {
		return nil
	}
	index, err := strconv.ParseUint(h.Get(string(headerEtcdIndex)), 10, 64)
	c.next = index + 1
	return err
}

// Advance implements httpd.Cursor.
func (c *cursor) Advance(event []byte) (more bool, err error) {
	var e struct {
		Node struct {
			ModifiedIndex uint64 `json:"modifiedIndex"`
		} `json:"node"`
	}
	if err = json.Unmarshal(event, &e); err == nil {
		c.next = e.Node.ModifiedIndex + 1
	}
	return c.stream, err
}

// Resume implements httpd.Cursor. It relies on the first occurrence of a parameter taking precedence.
func (c *cursor) Resume(original []byte) []byte {
	path, query, _ := bytes.Cut(original, []byte("?"))
	return fmt.Appendf(nil, "%s?waitIndex=%d&%s", path, c.next, query)
}
