package httpd

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/proxy"
	"holdfast/kernel"
	"holdfast/node/replica"
	"holdfast/transport/fair"
)

// requestState is the state of one request. It is reused for later ones.
type requestState struct {
	route     *route
	path      []byte // unescaped
	query     []byte // of the URI, as it came
	client    fair.Client
	certified string           // the user whom the client's certificate names, "" for none
	cause     error            // why the sender is rejected, or its permissions are unknown
	replica   *replica.Replica // nil if this node had none when the request arrived
	access    *kernel.Access   // what a management request was authorized against; nil if unknown
	denied    bool             // the request was not allowed
	forwarded bool             // another member authorizes and serves the request
	params    params
	request   keysRequest
	out       []byte
}

var requestStates = sync.Pool{New: func() any { return new(requestState) }}

func (x *requestState) release() {
	x.route, x.query, x.client, x.certified, x.cause, x.request = nil, nil, fair.Client{}, "", nil, keysRequest{}
	x.replica, x.access, x.denied, x.forwarded = nil, nil, false, false
	x.params.reset(0)
	if cap(x.out) > maxPooled {
		x.out = nil
	}
	if cap(x.params.decoded) > maxPooled {
		x.params.decoded = nil
	}
	requestStates.Put(x)
}

// users returns the users and roles that a request was authorized against. Without those it returns the applied ones.
func (x *requestState) users() *kernel.Access {
	switch {
	case x.access != nil:
		return x.access
	case x.replica != nil:
		return x.replica.Access()
	}
	return new(kernel.Access)
}

// parseKeysRequest parses a request of the keys API after routeRequest has found its route.
func (x *requestState) parseKeysRequest(h *fasthttp.RequestHeader, body []byte) *kernel.Error {
	if refused := readParams(&x.params, h, body, x.query); refused != nil {
		return refused
	}
	refused := x.request.parse(&x.params, keyOf(x.path), h.IsGet())
	x.request.trailingSlash = x.path[len(x.path)-1] == '/'
	return refused
}

const keysMethods = "HEAD,GET,PUT,POST,DELETE"

// serveKeys serves /v2/keys.
func (s *Server) serveKeys(ctx *fasthttp.RequestCtx, x *requestState) {
	method := ctx.Method()
	isGet := string(method) == "GET"
	reads := isGet || string(method) == "HEAD"
	switch string(method) {
	case "GET", "HEAD", "PUT", "POST", "DELETE":
	default:
		methodNotAllowed(ctx, keysMethods)
		return
	}
	ctx.Response.Header.SetCanonical(headerClusterID, s.clusterID)
	if refused := x.parseKeysRequest(&ctx.Request.Header, ctx.Request.Body()); refused != nil {
		s.sendError(ctx, x, refused)
		return
	}
	watches := isGet && x.request.watches()
	if s.mustProxy() && s.proxyKeys(ctx, x, watches, reads) {
		return
	}
	switch {
	case watches && proxy.WantsPastEvents(&ctx.Request.Header):
		s.sendPastEvents(ctx, x)
	case watches:
		s.watch(ctx, x)
	case reads:
		s.read(ctx, x)
	default:
		s.write(ctx, x, method)
	}
}

func (s *Server) write(ctx *fasthttp.RequestCtx, x *requestState, method []byte) {
	q := &x.request
	switch string(method) {
	case "PUT":
		q.choosePut()
	case "POST":
		q.choosePost()
	default:
		q.chooseDelete()
	}
	for range maxAccessTries {
		a := s.replica.Access()
		if refused := s.checkWrite(a, &ctx.Request.Header, x); refused != nil {
			if s.accessChanged(a) {
				continue
			}
			if !s.replica.Ready() { // the applied state may lack the caller's permission
				refused = errorOf(replica.ErrNotReady)
			}
			s.sendError(ctx, x, refused)
			return
		}
		answer, err := s.replica.Propose(context.Background(), &q.command)
		switch {
		case errors.Is(err, kernel.ErrLimit) || errors.Is(err, kernel.ErrMalformed):
			refused := tooLarge(&q.command)
			s.sendError(ctx, x, refused)
			if refused.Code == kernel.CodeInvalidField {
				ctx.SetStatusCode(fasthttp.StatusRequestEntityTooLarge)
			}
		case err != nil:
			s.sendError(ctx, x, errorOf(err))
		case answer.Err != nil && answer.Err.Code == kernel.CodeAccessChanged:
			continue // nothing was done, and this member knows the new rights
		case answer.Err != nil:
			s.sendError(ctx, x, answer.Err)
		default:
			s.sendEvent(ctx, x, &answer)
		}
		return
	}
	s.sendError(ctx, x, errorOf(replica.ErrBusy))
}

func (s *Server) sendEvent(ctx *fasthttp.RequestCtx, x *requestState, a *replica.ProposeResult) {
	e := a.Event
	if e.Action == kernel.ActionCreate || e.Action == kernel.ActionSet && e.Prev == nil {
		ctx.SetStatusCode(fasthttp.StatusCreated)
	}
	actionOnly := x.request.noValueOnSuccess
	switch e.Action {
	case kernel.ActionSet, kernel.ActionCreate, kernel.ActionUpdate, kernel.ActionCompareAndSwap:
	default:
		actionOnly = false
	}
	if x.request.hidePrevious && e.Prev != nil {
		shown := *e
		shown.Prev = nil
		e = &shown
	}
	setIndices(&ctx.Response.Header, e.Index, a.LogIndex, a.Term)
	if x.out = x.out[:0]; !actionOnly {
		x.out = slices.Grow(x.out, eventBytes(e))
	}
	x.out = appendEvent(x.out, e, actionOnly)
	x.send(ctx)
}

func setIndices(h *fasthttp.ResponseHeader, index kernel.StoreIndex, log kernel.LogIndex, term uint64) {
	h.SetContentType(typeJSON)
	setUint(h, headerEtcdIndex, uint64(index))
	setUint(h, headerRaftIndex, uint64(log))
	setUint(h, headerRaftTerm, term)
}

func (s *Server) sendError(ctx *fasthttp.RequestCtx, x *requestState, e *kernel.Error) {
	ctx.SetStatusCode(statusOf(e.Code))
	ctx.Response.Header.SetContentType(typeJSON)
	setUint(&ctx.Response.Header, headerEtcdIndex, uint64(e.Index))
	x.out = appendError(x.out[:0], e)
	x.send(ctx)
}

// read answers GET and HEAD.
func (s *Server) read(ctx *fasthttp.RequestCtx, x *requestState) {
	var view replica.View
	var err error
	if x.request.quorum {
		view, err = s.replica.Linearizable(context.Background())
	} else {
		view, err = s.replica.Local()
	}
	if err != nil {
		s.getsFail.Add(1)
		s.sendError(ctx, x, errorOf(err))
		return
	}
	refused := s.checkRead(view.View, &ctx.Request.Header, x)
	if refused != nil && s.accessChanged(view.Access) {
		if newer, err := s.replica.Local(); err == nil {
			view, refused = newer, s.checkRead(newer.View, &ctx.Request.Header, x)
		}
	}
	if refused != nil {
		s.sendError(ctx, x, refused)
		return
	}
	node, refused := view.Get(x.request.command.Path)
	if refused != nil {
		s.getsFail.Add(1)
		s.sendError(ctx, x, refused)
		return
	}
	s.getsSuccess.Add(1)
	setIndices(&ctx.Response.Header, view.Index, view.AppliedIndex, view.Term)
	w := lister{view: view.View, recursive: x.request.recursive, visible: x.request.visible, out: x.out[:0]}
	limit := maxBuffered
	if !node.Dir {
		// A key is sent in one piece in any case. With a limit a large value would only be encoded
		// twice.
		limit = math.MaxInt
		w.out = slices.Grow(w.out, nodeBytes+len(node.Path)+len(node.Value))
	}
	if w.list(node, limit); w.tooLong {
		x.out = w.out[:0]
		s.sendLarge(ctx, node, view.View, &x.request)
		return
	}
	x.out = w.out
	x.send(ctx)
}

// send sends x.out as the response: up to lengthBytes with a Content-Length, as etcd does, longer
// ones chunked.
func (x *requestState) send(ctx *fasthttp.RequestCtx) {
	if len(x.out) <= lengthBytes || !ctx.Request.Header.IsHTTP11() {
		ctx.Response.SetBody(x.out)
		return
	}
	body := &chunkedBody{content: x.out}
	x.out = nil // the response is written after the handler's return
	ctx.Response.SetBodyStream(body, -1)
}
