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
	feed, err := h.startWatch(r, q)
	if err != nil {
		sendKeysError(ctx, r, err)
		return
	}
	r.ServeFeed(ctx, feed)
}

// nextWatch implements httpd.Route.NextFeed.
func (h *handler) nextWatch(r *httpd.Request) (httpd.Feed, bool) {
	x, invalid := parseKeys(r, nil)
	defer x.release()
	if invalid != nil || !x.request.watches() {
		return nil, false
	}
	feed, err := h.startWatch(r, x.request.watchQuery())
	return feed, err == nil
}

func (h *handler) startWatch(r *httpd.Request, q node.WatchQuery) (httpd.Feed, error) {
	r.Describe(load.V2Watch, keyOf(r.Path))
	watcher, err := r.Member.Watch(r.KeyCaller(), q)
	if err != nil {
		return nil, err
	}
	return &watchFeed{handler: h, watcher: watcher, stream: q.Stream}, nil
}

// watchFeed passes the events of a long poll or a stream to its HTTP response, each as one line of JSON.
type watchFeed struct {
	handler  *handler
	watcher  *node.Watcher
	response *httpd.FeedResponse // set by Deliver
	stream   bool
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

// Take implements httpd.Feed.
func (f *watchFeed) Take() (chunks []httpd.Chunk, ended bool) {
	events, ended := f.watcher.Take()
	return appendChunks(nil, events), ended
}

// Deliver implements httpd.Feed.
func (f *watchFeed) Deliver(to *httpd.FeedResponse) {
	f.response = to
	f.watcher.Deliver(f)
}

// Close implements httpd.Feed.
func (f *watchFeed) Close() { f.watcher.Close() }

// Receive implements node.WatchReceiver. A panic closes only this watch's connection.
func (f *watchFeed) Receive(events []*node.WatchEvent, ended, mayWait bool) (done bool) {
	defer func() {
		if recovered := recover(); recovered != nil {
			f.response.Abort(recovered)
			done = true
		}
	}()
	var buffer [16]httpd.Chunk // avoids an allocation in most calls
	return f.response.Send(appendChunks(buffer[:0], events), ended, mayWait)
}

// appendChunks appends the encoding of each event, which is computed once for all of its watchers.
func appendChunks(dst []httpd.Chunk, events []*node.WatchEvent) []httpd.Chunk {
	dst = slices.Grow(dst, len(events))
	for _, e := range events {
		dst = append(dst, e.Encoded(encodeEventChunk))
	}
	return dst
}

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
