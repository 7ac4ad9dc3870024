package etcdv3

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"holdfast/httpd"
	"holdfast/internal/stablejson"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/valyala/fasthttp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

const (
	// maxDepth limits the nesting of a JSON request. It allows every valid transaction.
	maxDepth = 2*mvcc.MaxTxnDepth + 4
	// chunkRequests is the size up to which a message of a stream is sent as one HTTP chunk, as a multiple of the
	// request limit. Several clients parse each chunk as a complete message, and an event has up to two values in
	// base64.
	chunkRequests = 3
)

// methodsByPath indexes Methods by their gateway paths.
var methodsByPath = sync.OnceValue(func() map[string]*Method {
	index := map[string]*Method{}
	for _, m := range methodsByName() {
		index[m.Path] = m
	}
	delete(index, "")
	for _, path := range []string{"/lease/revoke", "/lease/timetolive", "/lease/leases"} {
		index["/kv"+path] = index[path]
	}
	return index
})

// gatewayRoutes returns the routes of the JSON gateway, which is served under two prefixes.
func (s *server) gatewayRoutes() (routes []httpd.Route) {
	for _, prefix := range []string{"/v3", "/v3beta"} {
		mayRunIndefinitely := func(ctx *fasthttp.RequestCtx) bool {
			method := methodsByPath()[strings.TrimPrefix(string(ctx.Path()), prefix)]
			return method == nil || method.shape != single
		}
		routes = append(routes, httpd.Route{
			Path:           prefix,
			Subtree:        true,
			Read:           perKey,
			Write:          perKey,
			Serve:          s.serveJSON,
			Slow:           mayRunIndefinitely,
			Error:          s.sendFailure,
			SkipsAdmission: true, // each call is admitted once its size and its user are known
		})
	}
	return routes
}

// serveJSON serves a gateway call. The HTTP status depends on whether the call has a response, so the call runs as a
// coroutine: up to its first response in this handler, and from there on while the body is written.
func (s *server) serveJSON(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	method := methodsByPath()[string(r.Path[len(r.Route.Path):])]
	switch {
	case method == nil:
		sendError(ctx, status.Error(codes.NotFound, "Not Found"), single)
		return
	case httpd.IsWebSocket(r.Header):
		s.serveWebSocket(ctx, r, method)
		return
	case !ctx.IsPost():
		sendError(ctx, status.Error(codes.Unimplemented, "Method Not Allowed"), single)
		ctx.SetStatusCode(fasthttp.StatusMethodNotAllowed)
		ctx.Response.Header.Set(fasthttp.HeaderAllow, fasthttp.MethodPost)
		return
	}

	const isGateway = true
	deadline, err := deadlineOf(r.Header, isGateway)
	if err != nil {
		sendError(ctx, err, method.shape)
		return
	}
	gatewayCall := s.newJSONCall(ctx, r, method, deadline)
	first, hasResponse := gatewayCall.next()
	ctx.Response.Header.SetContentType(httpd.TypeJSON)
	switch {
	case !hasResponse:
		_ = gatewayCall.Close()
		if gatewayCall.err != nil {
			sendError(ctx, gatewayCall.err, method.shape)
		}
	case !method.shape.streamsResponses() && first.len() < pieceBytes:
		gatewayCall.sendOnlyResponse(ctx, first)
	default:
		timeout := httpd.LargeResponseTimeout
		if method.shape.streamsResponses() {
			timeout = httpd.NoTimeout
		}
		gatewayCall.unsent = first
		r.Stream(ctx, httpd.Body{Write: gatewayCall.writeBody, Closer: gatewayCall, Timeout: timeout})
	}
}

// jsonCall is a gateway call. It also implements the call's stream.
type jsonCall struct {
	call
	body     []byte
	requests *json.Decoder // reads body if the method has several requests
	yield    func(*message) bool

	next   func() (*message, bool) // runs the call until its next response or its end
	unsent *message
	err    error // the status, once the call has ended
	stop   func()
}

// newJSONCall prepares a gateway call as a coroutine, which does not run until its next function is called. The caller
// must close the result.
func (s *server) newJSONCall(ctx *fasthttp.RequestCtx, r *httpd.Request, method *Method, deadline time.Time) *jsonCall {
	clientCtx, stopMonitoring := r.Context(ctx)
	conn := r.CallConn()
	callCtx, cancel := withDeadline(conn.Context(), deadline)
	// A child context would inherit the cause of the disconnect, which has no gRPC status.
	context.AfterFunc(clientCtx, cancel)

	j := &jsonCall{
		call: call{server: s, method: method, ctx: callCtx, conn: conn, caller: r.Caller()},
		body: ctx.Request.Body(),
	}
	j.stream = j
	j.readMetadata(func(key string) string { return string(r.Header.Peek("Grpc-Metadata-" + key)) })
	bodyBytes := len(j.body)
	if method.shape == bidiStream { // the body is read after the handler has returned
		j.body = bytes.Clone(bytes.TrimSpace(j.body))
		j.requests = json.NewDecoder(bytes.NewReader(j.body))
		bodyBytes += 3 * len(j.body) // the decoder's buffer grows to the size of the longest request
	}
	next, stop := iter.Pull(func(yield func(*message) bool) {
		j.yield = yield
		body := conn.NewBuffer()
		defer body.Release()
		body.Grow(bodyBytes) // if this closes the connection, run rejects the call
		j.err = j.run()
	})
	j.next = next
	j.stop = sync.OnceFunc(func() {
		cancel()
		stop()
		stopMonitoring()
	})
	return j
}

// sendOnlyResponse converts the call's only response to JSON in memory, and ends the call. If that fails, the client is
// told that the outcome is unknown, because the call has already been executed.
func (j *jsonCall) sendOnlyResponse(ctx *fasthttp.RequestCtx, response *message) {
	_, descriptor := j.method.schema()
	var w jsonWriter
	convertErr := w.convert(response, descriptor)
	ctx.Response.SetBodyRaw(w.out)

	j.next() // lets the call finish
	closeErr := j.Close()
	if convertErr != nil || closeErr != nil {
		sendError(ctx, j.statusOf(node.ErrUnknown), single)
	}
}

// Close ends the call.
func (j *jsonCall) Close() error {
	if j.unsent != nil {
		j.unsent.pieces.Free()
		j.unsent = nil
	}
	j.stop()
	return nil
}

var errorPosition = regexp.MustCompile(`\(line \d+:\d+\)`)

// RecvMsg implements stream. The request is the whole body or, for a stream of requests, its next JSON value.
func (j *jsonCall) RecvMsg(v any) error {
	in := v.(*incoming)
	if j.requests == nil {
		in.setJSON(j.body)
		return nil
	}

	var text json.RawMessage
	err := j.requests.Decode(&text)
	if err == io.EOF { // never wrapped
		return err
	}
	if _, ok := errors.AsType[*json.SyntaxError](err); ok { // its text depends on the Go release
		return status.Error(codes.InvalidArgument, stablejson.ErrSyntax.Error())
	}
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "invalid JSON: %v", err)
	}
	in.setJSON(text)
	return nil
}

// convertRequest converts a request from JSON to its protobuf encoding. An empty text is an empty request.
func (m *Method) convertRequest(text []byte) ([]byte, error) {
	if len(text) == 0 {
		return nil, nil
	}
	request, _ := m.schema()
	options := protojson.UnmarshalOptions{DiscardUnknown: true, RecursionLimit: maxDepth}
	if err := options.Unmarshal(text, request); err != nil {
		// Report only the position. The rest of the error quotes the request, which may contain a password.
		position := errorPosition.FindString(err.Error())
		name := request.ProtoReflect().Descriptor().Name()
		subject := strings.TrimSpace(string(name) + " " + position)
		return nil, status.Errorf(codes.InvalidArgument,
			"the body is not a valid %s; keys and values must be encoded in base64", subject)
	}
	return proto.Marshal(request)
}

// SendMsg implements stream.
func (j *jsonCall) SendMsg(m any) error {
	if !j.yield(m.(*message)) {
		return context.Canceled
	}
	return nil
}

// writeBody writes the remaining responses. In a stream, each is a line with a result or an error.
func (j *jsonCall) writeBody(to io.Writer) error {
	m := j.unsent
	j.unsent = nil
	for ; m != nil; m, _ = j.next() {
		if err := writeJSON(to, &j.call, m, "\n"); err != nil {
			return err
		}
	}
	if j.err == nil || !j.method.shape.streamsResponses() {
		return j.err
	}
	body, _ := json.Marshal(errorBody(j.err, j.method.shape)) // never fails
	_, err := to.Write(append(body, '\n'))
	return err
}

// writeJSON writes a response of c as JSON, and frees it. The response of a stream is wrapped in a result, and followed
// by separator.
func writeJSON(to io.Writer, c *call, m *message, separator string) error {
	buffer := c.conn.NewBuffer()
	defer buffer.Release()
	write := func(p []byte) error {
		buffer.Grow(cap(p)) // if this closes the connection, the write fails
		_, err := to.Write(p)
		return err
	}
	var prefix, suffix string
	flushBytes := httpd.ChunkBytes
	if c.method.shape.streamsResponses() {
		prefix = `{"result":`
		suffix = "}" + separator
		flushBytes = chunkRequests * max(c.server.limits.RequestBytes, mvcc.DefaultRequestBytes)
	}
	estimate := m.len()*3/2 + responseBytes // base64 adds a third
	bufferBytes := int(min(estimate, int64(flushBytes+httpd.ChunkBytes)))
	if !buffer.Grow(bufferBytes) {
		m.pieces.Free()
		return net.ErrClosed
	}
	_, descriptor := c.method.schema()
	w := jsonWriter{out: append(make([]byte, 0, bufferBytes), prefix...), flush: write, flushBytes: flushBytes}
	if err := w.convert(m, descriptor); err != nil {
		return err
	}
	return write(append(w.out, suffix...))
}

func sendError(ctx *fasthttp.RequestCtx, err error, s shape) {
	if status.Code(err) == codes.Unauthenticated {
		// Status 401 requires the header. As in etcd, it names no scheme that would open a browser's prompt.
		ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, status.Convert(err).Message())
	}
	httpd.SendJSON(ctx, httpStatus(status.Code(err)), errorBody(err, s))
}

// sendFailure implements httpd.Route.Error.
func (s *server) sendFailure(ctx *fasthttp.RequestCtx, httpStatus int, text string) {
	if httpStatus == http.StatusRequestEntityTooLarge {
		text += fmt.Sprintf("; without base64, a request may have %d bytes (--max-request-bytes)", s.limits.RequestBytes)
	}
	byStatus := map[int]codes.Code{
		http.StatusRequestTimeout:        codes.DeadlineExceeded,
		http.StatusRequestEntityTooLarge: codes.ResourceExhausted, // as for a gRPC message of that size
		http.StatusRequestURITooLong:     codes.InvalidArgument,
		http.StatusServiceUnavailable:    codes.Unavailable,
	}
	sendError(ctx, status.Error(cmp.Or(byStatus[httpStatus], codes.Internal), text), single)
	ctx.SetStatusCode(httpStatus)
}

// errorBody returns the JSON body for an error. etcd 3.6 changed the format, so the body includes both the old and the
// new fields.
func errorBody(err error, s shape) map[string]any {
	code := status.Code(err)
	text := status.Convert(err).Message()
	if !s.streamsResponses() {
		return map[string]any{"error": text, "code": code, "message": text}
	}
	return map[string]any{"error": map[string]any{
		"code":        code,
		"grpc_code":   code,
		"http_code":   httpStatus(code),
		"http_status": http.StatusText(httpStatus(code)),
		"message":     text,
	}}
}

// httpStatus maps a status code as specified in google/rpc/code.proto.
func httpStatus(code codes.Code) int {
	const clientClosedRequest = 499
	byCode := map[codes.Code]int{
		codes.Canceled:           clientClosedRequest,
		codes.InvalidArgument:    http.StatusBadRequest,
		codes.FailedPrecondition: http.StatusBadRequest,
		codes.OutOfRange:         http.StatusBadRequest,
		codes.Unauthenticated:    http.StatusUnauthorized,
		codes.PermissionDenied:   http.StatusForbidden,
		codes.NotFound:           http.StatusNotFound,
		codes.ResourceExhausted:  http.StatusTooManyRequests,
		codes.Unimplemented:      http.StatusNotImplemented,
		codes.Unavailable:        http.StatusServiceUnavailable,
		codes.DeadlineExceeded:   http.StatusGatewayTimeout,
	}
	return cmp.Or(byCode[code], http.StatusInternalServerError)
}
