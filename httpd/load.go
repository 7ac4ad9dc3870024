package httpd

import (
	"cmp"
	"fmt"
	"strconv"
	"time"
	"unsafe"

	"holdfast/node/load"

	"github.com/valyala/fasthttp"
)

// maxLoggedKeyBytes limits the key in the log line for a slow request.
const maxLoggedKeyBytes = 128

// Describe sets the operation and the key under which the request's load is recorded. The default is the route's path,
// without a key. operation must not contain text from the request, and key must not change until the request has ended.
func (r *Request) Describe(operation string, key []byte) {
	r.operation = operation
	r.key = unsafe.String(unsafe.SliceData(key), len(key))
}

// isMetered reports whether the server records the request's load. Gateway calls record their own.
func (r *Request) isMetered() bool {
	return r.Route != nil && !r.Route.SkipsAdmission && r.Member != nil
}

// activity returns what the load of a routed request is attributed to. The result may outlive the request.
func (r *Request) activity() load.Activity {
	return load.Activity{
		Client:    r.server.node.MeteredClient(r.KeyCaller(), r.user),
		Operation: cmp.Or(r.operation, r.Route.Path),
		Prefix:    load.PrefixOf(r.key),
	}
}

// recordLoad records a request whose handler has returned. Feeds and streamed bodies add their bytes later.
func (r *Request) recordLoad(ctx *fasthttp.RequestCtx, took time.Duration) {
	if !r.isMetered() {
		return
	}
	usage := load.Usage{
		Requests:      1,
		ReceivedBytes: float64(len(r.Header.RequestURI()) + len(ctx.Request.Body())),
		SentBytes:     float64(bodyLength(&ctx.Response)),
	}
	if !r.Route.Polled || r.queued { // a report that waits for a failed member would rank itself first
		usage.Seconds = took.Seconds()
	}
	// As in v3, a missing key and a failed comparison are ordinary results.
	status := ctx.Response.StatusCode()
	isResult := status == fasthttp.StatusNotFound || status == fasthttp.StatusPreconditionFailed
	if status >= fasthttp.StatusBadRequest && !isResult {
		usage.Errors = 1
	}
	activity := r.activity()
	r.server.node.Meter().Record(&activity, usage)
}

// bodyLength returns the length of a response's body, or 0 if it is not known yet.
func bodyLength(response *fasthttp.Response) int {
	switch body := response.BodyStream().(type) {
	case nil:
		return len(response.Body())
	case interface{ Len() int }:
		return body.Len()
	default:
		return 0
	}
}

// responseMeter records the bytes that are sent after a handler has returned. The zero value records nothing.
type responseMeter struct {
	meter    *load.Meter
	activity load.Activity
}

func (r *Request) newResponseMeter() responseMeter {
	if !r.isMetered() {
		return responseMeter{}
	}
	return responseMeter{meter: r.server.node.Meter(), activity: r.activity()}
}

func (m *responseMeter) record(bytes int) {
	if m.meter != nil && bytes > 0 {
		m.meter.Record(&m.activity, load.Usage{SentBytes: float64(bytes)})
	}
}

func (m *responseMeter) recordChunks(chunks []Chunk) {
	bytes := 0
	for _, chunk := range chunks {
		bytes += len(chunk.payload())
	}
	m.record(bytes)
}

// slowRequest describes a request that took at least [holdfast/node.SlowThreshold].
type slowRequest struct {
	Client load.Client
	// Method and Status must not contain text from the request.
	Method, Status string
	// Key is the request's first key, or "".
	Key  string
	Took time.Duration
}

// String returns the text for the log, in which the key is quoted and shortened.
func (r slowRequest) String() string {
	subject := r.Method
	if r.Key != "" {
		subject += " of " + strconv.Quote(r.Key[:min(len(r.Key), maxLoggedKeyBytes)])
	}
	if len(r.Key) > maxLoggedKeyBytes {
		subject += "..."
	}
	return fmt.Sprintf("%s from %v took %v (status %s); "+
		"run 'holdfast top', and look for slow fsyncs and slow peers in the leader's log",
		subject, r.Client, r.Took.Round(time.Millisecond), r.Status)
}

func (s *connections) logSlow(r slowRequest) { s.log.InfoRecurring("slow request", r) }
