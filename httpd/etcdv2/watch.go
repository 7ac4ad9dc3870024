package etcdv2

import (
	"slices"

	"holdfast/httpd"
	"holdfast/kernel/tree"
	"holdfast/node"
	"holdfast/node/load"

	"github.com/valyala/fasthttp"
)

// serveWatch serves a GET with wait=true.
func (h *handler) serveWatch(ctx *fasthttp.RequestCtx, r *httpd.Request, q node.WatchQuery) {
	r.Describe(load.V2Watch, keyOf(r.Path))
	watcher, err := r.Member.Watch(r.KeyCaller(), q)
	if err != nil {
		sendKeysError(ctx, r, err)
		return
	}
	r.ServeFeed(ctx, &watchFeed{handler: h, watcher: watcher, stream: q.Stream})
}

// watchFeed passes the events of a long poll or a stream to its HTTP response, each as one line of JSON.
type watchFeed struct {
	handler *handler
	watcher *node.Watcher
	stream  bool
}

// Streams implements httpd.Feed.
func (f *watchFeed) Streams() bool { return f.stream }

// AppendHeaders implements httpd.Feed. The headers tell the client the index at which its watch starts.
func (f *watchFeed) AppendHeaders(dst []byte) []byte {
	dst = append(dst, "\r\n"...)
	dst = append(dst, headerClusterID...)
	dst = append(dst, ": "...)
	dst = append(dst, f.handler.clusterID()...)
	dst = httpd.AppendHeader(dst, headerEtcdIndex, uint64(f.watcher.Index))
	dst = httpd.AppendHeader(dst, headerRaftIndex, uint64(f.watcher.LogIndex))
	return httpd.AppendHeader(dst, headerRaftTerm, f.watcher.Term)
}

// Ready implements httpd.Feed.
func (f *watchFeed) Ready() <-chan struct{} { return f.watcher.Ready() }

// Poll implements httpd.Feed. Each event is encoded once for all of its watchers.
func (f *watchFeed) Poll() (chunks []httpd.Chunk, ended bool) {
	events, ended := f.watcher.Poll()
	chunks = make([]httpd.Chunk, len(events))
	for i, e := range events {
		chunks[i] = e.Encoded(encodeEventChunk)
	}
	return chunks, ended
}

// Close implements httpd.Feed.
func (f *watchFeed) Close() { f.watcher.Close() }

func encodeEventChunk(e *tree.Event) []byte {
	const actionOnly = false
	return httpd.NewChunk(func(dst []byte) []byte {
		dst = slices.Grow(dst, eventBytes(e))
		return appendEvent(dst, e, actionOnly)
	})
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
