package etcdv2

import (
	"slices"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel/tree"
	"holdfast/node"
	"holdfast/node/watch"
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
func (h *handler) AppendEvent(dst []byte, e *tree.Event) []byte {
	return appendEvent(slices.Grow(dst, eventBytes(e)), e, false)
}

// AppendHeaders implements httpd.EventFormat.
func (h *handler) AppendHeaders(dst []byte, w *watch.Watcher) []byte {
	dst = append(append(append(append(dst, "\r\n"...), headerClusterID...), ": "...), h.clusterID()...)
	dst = httpd.AppendHeader(dst, headerEtcdIndex, uint64(w.Index))
	dst = httpd.AppendHeader(dst, headerRaftIndex, uint64(w.LogIndex))
	return httpd.AppendHeader(dst, headerRaftTerm, w.Term)
}

// isWatch implements httpd.Route.IsWatch.
func isWatch(r *httpd.Request) bool {
	if !r.Header.IsGet() {
		return false
	}
	x, invalid := parseKeys(r, nil)
	defer x.release()
	return invalid == nil && x.request.watches()
}
