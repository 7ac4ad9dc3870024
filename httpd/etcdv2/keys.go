package etcdv2

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node"
	"holdfast/node/auth"
)

const (
	// maxBuffered is the longest listing that is sent in one piece. A longer one is streamed, so that listing the whole
	// store needs no more memory than listing a small directory.
	maxBuffered = 256 << 10
	// lengthBytes is the longest body that is sent with a Content-Length. Longer bodies are chunked, as in etcd.
	lengthBytes = 2048
)

// exchange is the reusable memory for one key request and its response.
type exchange struct {
	params  params
	request keysRequest
	out     []byte
}

var exchanges = sync.Pool{New: func() any { return new(exchange) }}

// parseKeys parses a key request. The caller must release the result, even after an error.
func parseKeys(r *httpd.Request, body []byte) (*exchange, *kernel.Error) {
	x := exchanges.Get().(*exchange)
	if invalid := readParams(&x.params, r.Header, body, r.Query); invalid != nil {
		return x, invalid
	}
	invalid := x.request.parse(&x.params, keyOf(r.Path), r.Header.IsGet())
	x.request.trailingSlash = r.Path[len(r.Path)-1] == '/'
	return x, invalid
}

// release returns the exchange to the pool. It drops large buffers, so that the pool does not keep them alive.
func (x *exchange) release() {
	x.request = keysRequest{}
	x.params.reset(0)
	if cap(x.out) > httpd.MaxPooled {
		x.out = nil
	}
	if cap(x.params.decoded) > httpd.MaxPooled {
		x.params.decoded = nil
	}
	exchanges.Put(x)
}

// serveKeys serves /v2/keys.
func (h *handler) serveKeys(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	isGet := ctx.IsGet()
	isRead := isGet || ctx.IsHead()
	methodAllowed := isRead || ctx.IsPut() || ctx.IsPost() || ctx.IsDelete()
	if !methodAllowed {
		httpd.MethodNotAllowed(ctx, "HEAD,GET,PUT,POST,DELETE")
		return
	}
	h.setClusterID(ctx)
	r.Describe(operationOf(ctx), r.Path[len(keysPrefix):])

	exchange, parseErr := parseKeys(r, ctx.Request.Body())
	defer exchange.release()
	if parseErr != nil {
		sendError(ctx, parseErr)
		return
	}
	if !r.AwaitReady(ctx) {
		return
	}

	switch {
	case isGet && exchange.request.watches():
		h.serveWatch(ctx, r, exchange.request.watchQuery())
	case isRead:
		exchange.read(ctx, r)
	default:
		exchange.write(ctx, r)
	}
}

// operationOf returns the name under which the load of a key request is recorded, unless it starts a watch.
func operationOf(ctx *fasthttp.RequestCtx) string {
	switch {
	case ctx.IsPut():
		return "v2 PUT"
	case ctx.IsPost():
		return "v2 POST"
	case ctx.IsDelete():
		return "v2 DELETE"
	default:
		return "v2 GET"
	}
}

// sendKeysError responds with the error of a key operation.
func sendKeysError(ctx *fasthttp.RequestCtx, r *httpd.Request, err error) {
	if errors.Is(err, auth.ErrBusy) {
		r.MarkDenied()
	}
	failure := errorOf(err)
	if size := len(failure.FullCause()); size > httpd.ChunkBytes && !r.AdmitResponse(2*maxEscapeBytes*size) {
		return
	}
	sendError(ctx, failure)
}

// write serves PUT, POST and DELETE.
func (x *exchange) write(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	request := &x.request
	switch {
	case ctx.IsPut():
		request.choosePut()
	case ctx.IsPost():
		request.choosePost()
	default:
		request.chooseDelete()
	}
	result, err := r.Member.Write(context.Background(), r.KeyCaller(), &request.command, request.trailingSlash)
	switch {
	case err == nil:
		x.sendEvent(ctx, r, &result)
	case errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed):
		limitErr := tooLarge(&request.command)
		sendError(ctx, limitErr)
		// An oversized key or value gets status 413, whereas an excessive TTL remains a bad request.
		if limitErr.Code == kernel.CodeInvalidField {
			ctx.SetStatusCode(fasthttp.StatusRequestEntityTooLarge)
		}
	default:
		sendKeysError(ctx, r, err)
	}
}

// sendEvent responds to a successful write with the event that it caused.
func (x *exchange) sendEvent(ctx *fasthttp.RequestCtx, r *httpd.Request, result *node.Result) {
	event := result.Event
	setsNewKey := event.Action == tree.ActionSet && !result.Replaced
	if event.Action == tree.ActionCreate || setsNewKey {
		ctx.SetStatusCode(fasthttp.StatusCreated)
	}
	actionOnly := x.request.noValueOnSuccess && !event.Action.Removes()
	setIndices(&ctx.Response.Header, event.Index, result.LogIndex, result.Term)
	x.out = x.out[:0]
	if !actionOnly {
		size := eventBytes(event)
		if size > httpd.ChunkBytes && !r.AdmitResponse(maxEscapeBytes*size) {
			return
		}
		x.out = slices.Grow(x.out, size)
	}
	x.out = appendEvent(x.out, event, actionOnly)
	x.send(ctx)
}

func setIndices(h *fasthttp.ResponseHeader, index tree.Index, log kernel.LogIndex, term uint64) {
	h.SetContentType(httpd.TypeJSON)
	httpd.SetUint(h, headerEtcdIndex, uint64(index))
	httpd.SetUint(h, headerRaftIndex, uint64(log))
	httpd.SetUint(h, headerRaftTerm, term)
}

// read serves GET and HEAD.
func (x *exchange) read(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	found, err := r.Member.Get(context.Background(), r.KeyCaller(), x.request.query(), x.request.quorum)
	if err != nil {
		sendKeysError(ctx, r, err)
		return
	}
	root := found.Node
	mayBeLarge := root.Dir || len(root.Value) > httpd.ChunkBytes
	if x.request.quorum && mayBeLarge && !r.AdmitResponse(maxBuffered) {
		return
	}
	view := &found.View
	setIndices(&ctx.Response.Header, view.Index, view.AppliedIndex, view.Term)

	// Try to encode the whole response in memory first.
	buffered := lister{view: view.View, recursive: x.request.recursive, visible: found.Visible, out: x.out[:0]}
	buffered.list(root, maxBuffered)
	x.out = buffered.out

	if buffered.tooLong {
		// Start over, and encode the listing while it is being sent.
		streamed := lister{view: buffered.view, recursive: buffered.recursive, visible: buffered.visible}
		streamListing(ctx, r, root, streamed)
		return
	}
	x.send(ctx)
}

// send responds with x.out. It avoids a copy of a long body, which is written after the handler has returned.
func (x *exchange) send(ctx *fasthttp.RequestCtx) {
	if !isChunked(ctx, x.out) {
		ctx.Response.SetBody(x.out)
		return
	}
	ctx.Response.SetBodyStream(&chunkedBody{content: x.out}, -1)
	x.out = nil
}

// send responds with a copy of body.
func send(ctx *fasthttp.RequestCtx, body []byte) {
	if isChunked(ctx, body) {
		ctx.Response.SetBodyStream(&chunkedBody{content: bytes.Clone(body)}, -1)
	} else {
		ctx.Response.SetBody(body)
	}
}

func isChunked(ctx *fasthttp.RequestCtx, body []byte) bool {
	return len(body) > lengthBytes && ctx.Request.Header.IsHTTP11()
}
