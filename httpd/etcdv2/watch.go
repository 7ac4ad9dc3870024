package etcdv2

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/httpd/proxy"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/watch"
)

// headerDirOnly is set in the response to a proxied watch if the client may see only a directory at the watched path.
// The member that continues the watch cannot check permissions yet.
const headerDirOnly = "X-Holdfast-Directory-Only"

// serveWatch serves a GET with wait=true.
func (h *handler) serveWatch(ctx *fasthttp.RequestCtx, r *httpd.Request, q node.WatchQuery) {
	if r.MustProxy() && h.proxyWatch(ctx, r, q) {
		return
	}
	var err error
	pastOnly := proxy.FromMember(r.Header)
	if pastOnly {
		_, err = r.Member.Linearizable(context.Background())
	}
	if err != nil {
		sendKeysError(ctx, r, err)
		return
	}
	switch w, dirOnly, err := r.Member.Watch(r.KeyCaller(), q); {
	case err != nil:
		sendKeysError(ctx, r, err)
	case pastOnly:
		h.sendPastEvents(ctx, r, w, dirOnly)
	default:
		r.ServeWatch(ctx, httpd.Watch{Watcher: w, Stream: q.Stream, Format: h})
	}
}

// nextWatch implements httpd.Route.NextWatch.
func (h *handler) nextWatch(r *httpd.Request) (httpd.Watch, bool) {
	x, invalid := parseKeys(r, nil)
	defer x.release()
	if invalid != nil || !x.request.watches() {
		return httpd.Watch{}, false
	}
	w, _, err := r.Member.Watch(r.KeyCaller(), x.request.watchQuery())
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

// proxyWatch starts a watch on a member that has not caught up. It requests the past events from another member and
// relays them if there are any. Otherwise the watch waits locally, starting after the other member's current index.
func (h *handler) proxyWatch(ctx *fasthttp.RequestCtx, r *httpd.Request, q node.WatchQuery) (responded bool) {
	if proxy.IsProxied(r.Header) {
		return r.Proxy(ctx, nil)
	}
	before := r.Member.Access()
	resp, err := r.SendToOthers(ctx, ctx.RequestURI())
	if err != nil {
		return false
	}
	if resp.StatusCode != fasthttp.StatusOK || resp.ContentLength != 0 {
		return r.CopyResponse(ctx, resp) == nil
	}
	_ = resp.Body.Close()
	var at [3]uint64
	for i, name := range [][]byte{headerEtcdIndex, headerRaftIndex, headerRaftTerm} {
		if at[i], err = strconv.ParseUint(resp.Header.Get(string(name)), 10, 64); err != nil {
			return false
		}
	}
	q.Since = max(q.Since, kernel.StoreIndex(at[0]+1))
	w, err := r.Member.ResumeWatch(q, resp.Header.Get(headerDirOnly) != "", before)
	if err != nil {
		return false
	}
	w.Index = kernel.StoreIndex(at[0])
	w.LogIndex = kernel.LogIndex(at[1])
	w.Term = at[2]
	r.ServeWatch(ctx, httpd.Watch{Watcher: w, Stream: q.Stream, Format: h})
	return true
}

// sendPastEvents responds to a watch that another member has proxied (see proxyWatch). It sends only past events and
// closes the watcher.
func (h *handler) sendPastEvents(ctx *fasthttp.RequestCtx, r *httpd.Request, w *watch.Watcher, dirOnly bool) {
	events, _ := w.Take()
	w.Close()
	setIndices(&ctx.Response.Header, w.Index, w.LogIndex, w.Term)
	if len(events) > 0 {
		r.Stream(ctx, httpd.EventsBody(events, h))
	} else if dirOnly {
		ctx.Response.Header.Set(headerDirOnly, "true")
	}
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
