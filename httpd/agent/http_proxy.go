package agent

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

const (
	// minRetryPause is the first pause before a request that no member has accepted is retried.
	minRetryPause = 20 * time.Millisecond
	// retryPauseDivisor makes later pauses a fraction of the time that the request has already waited.
	retryPauseDivisor = 16
	// watchBufferBytes is the size of the buffer that a watch holds while it waits.
	watchBufferBytes = 4 << 10
)

// proxy sends a request to a member and relays the response.
func (a *Agent) proxy(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	r.MarkProxied()
	out := a.newRequest(r.Caller(), string(ctx.Method()), string(r.Header.RequestURI()))
	copyRequestHeader(out.header, r.Header)
	out.affinity = r.Affinity()
	out.localRead = out.isRead() && !ctx.QueryArgs().GetBool("quorum")
	switch {
	case r.IsUpload():
		a.proxyUpload(ctx, r, out)
		return
	case r.IsWatch():
		out.kind = watchRequest
	case r.IsSlow(ctx):
		out.kind = slowRequest
		out.body = ctx.Request.Body()
	default:
		out.body = ctx.Request.Body()
	}

	exch, err := a.beginExchange(ctx, r, out.kind)
	if err != nil {
		r.Unavailable(ctx, err.Error())
		return
	}
	a.relayWithRetries(ctx, r, out, exch)
}

// relayWithRetries retries a request until a member accepts it, so that clients do not notice when a member stops. If
// that fails, it responds with an error and releases the exchange.
func (a *Agent) relayWithRetries(ctx *fasthttp.RequestCtx, r *httpd.Request, out *request, exch *exchange) {
	began := time.Now()
	for {
		err := a.relay(ctx, r, out, exch)
		switch {
		case err == nil:
			return
		case errors.Is(err, errClearText):
			r.Unavailable(ctx, err.Error())
		case !errors.Is(err, errNoMember):
			// A member may have executed the request, so it must not be sent again.
			r.Fail(ctx, fasthttp.StatusInternalServerError, node.ErrUnknown.Error())
		case len(a.node.Upstream().ServerURLs()) == 0:
			r.Unavailable(ctx, a.node.UnavailableReason())
		case time.Since(began) >= proxyTimeout || exch.ctx.Err() != nil || a.server.Serving().Err() != nil:
			r.Unavailable(ctx, node.ErrNoLeader.Error())
		default:
			// Back off so that waiting requests do not flood starting members.
			time.Sleep(max(minRetryPause, time.Since(began)/retryPauseDivisor))
			continue
		}
		exch.release()
		return
	}
}

// exchange holds the resources of a proxied request until its response has been relayed, which may be after the handler
// has returned.
type exchange struct {
	ctx      context.Context
	cleanups []func()
	once     sync.Once
}

// beginExchange starts an exchange. The context of a long-running request is canceled when its client disconnects, and
// that of a watch also when the server begins to shut down.
func (a *Agent) beginExchange(ctx *fasthttp.RequestCtx, r *httpd.Request, kind requestKind) (*exchange, error) {
	exch := &exchange{ctx: a.ctx}
	if kind != watchRequest { // watches do not count as requests in flight
		select {
		case a.slots <- struct{}{}:
		case <-time.After(proxyTimeout):
			return nil, node.ErrBusy
		}
		exch.onRelease(func() { <-a.slots })
	}
	if kind == ordinaryRequest {
		return exch, nil
	}
	parent := a.ctx
	if kind == watchRequest {
		parent = a.server.Serving()
	}
	requestCtx, cancel := context.WithCancel(parent)
	clientCtx, stopMonitoring := r.WhileConnected(ctx)
	context.AfterFunc(clientCtx, cancel)
	exch.ctx = requestCtx
	exch.onRelease(stopMonitoring)
	return exch, nil
}

func (x *exchange) onRelease(cleanup func()) { x.cleanups = append(x.cleanups, cleanup) }

func (x *exchange) release() {
	x.once.Do(func() {
		for _, cleanup := range slices.Backward(x.cleanups) {
			cleanup()
		}
	})
}

// Close implements io.Closer.
func (x *exchange) Close() error {
	x.release()
	return nil
}

// relay tries each member once, and copies the response to the client. If it succeeds, it takes over the exchange.
// Otherwise the client has received nothing.
func (a *Agent) relay(ctx *fasthttp.RequestCtx, r *httpd.Request, out *request, exch *exchange) error {
	resp, _, err := a.client.do(exch.ctx, a.members(), out)
	if err != nil {
		return err
	}
	body := resp.Body
	exch.onRelease(func() { _ = body.Close() })

	hasSmallBody := resp.ContentLength >= 0 && resp.ContentLength < largeBodyBytes
	switch {
	case ctx.IsHead():
		copyResponseHeader(&ctx.Response.Header, resp)
		ctx.Response.SkipBody = true
		ctx.Response.Header.SetContentLength(int(resp.ContentLength))
		exch.release()
	case hasSmallBody:
		content, err := io.ReadAll(body)
		if err != nil && out.isRead() { // unlike a write, a read may be sent again
			return errors.Join(errNoMember, err)
		}
		if err != nil {
			return errors.Join(errNoResponse, err)
		}
		copyResponseHeader(&ctx.Response.Header, resp)
		ctx.Response.SetBody(content)
		exch.release()
	case out.kind == watchRequest && resp.StatusCode == http.StatusOK:
		copyResponseHeader(&ctx.Response.Header, resp)
		ctx.Response.ImmediateHeaderFlush = true
		write := func(to io.Writer) error { return copyEvents(to, body) }
		r.Stream(ctx, httpd.Body{Write: write, Closer: exch, Timeout: httpd.NoTimeout})
	default: // a streamed body does not count against the client memory limit
		copyResponseHeader(&ctx.Response.Header, resp)
		write := func(to io.Writer) error {
			_, err := io.CopyBuffer(to, body, make([]byte, httpd.ChunkBytes))
			return err
		}
		r.Stream(ctx, httpd.Body{Write: write, Closer: exch})
	}
	return nil
}

// copyEvents copies the body of a watch, in which each event is one line. If the watch is interrupted between two
// events, the response ends normally, as it does when a member shuts down.
func copyEvents(to io.Writer, from io.Reader) error {
	buffer := make([]byte, watchBufferBytes)
	midEvent := false
	for {
		n, readErr := from.Read(buffer)
		if n > 0 {
			midEvent = buffer[n-1] != '\n'
			if _, err := to.Write(buffer[:n]); err != nil {
				return err
			}
		}
		if readErr == nil {
			continue
		}
		if midEvent && !errors.Is(readErr, io.EOF) {
			return readErr
		}
		return nil
	}
}

// hopByHopHeaders apply to only one connection, and are not proxied in either direction.
var hopByHopHeaders = []string{
	fasthttp.HeaderConnection, fasthttp.HeaderKeepAlive, fasthttp.HeaderProxyConnection, fasthttp.HeaderTE,
	fasthttp.HeaderTrailer, fasthttp.HeaderTransferEncoding, fasthttp.HeaderUpgrade, fasthttp.HeaderExpect,
	fasthttp.HeaderContentLength, httpd.HeaderProxied, httpd.HeaderCluster, httpd.HeaderClient, httpd.HeaderClientName,
	// Only the node that a browser connects to checks the host and the origin.
	fasthttp.HeaderHost, fasthttp.HeaderOrigin, "Sec-Fetch-Site", fasthttp.HeaderVary,
	fasthttp.HeaderAccessControlAllowOrigin, fasthttp.HeaderAccessControlAllowHeaders,
	fasthttp.HeaderAccessControlAllowMethods,
	// These would allow net/http to send a write twice.
	"Idempotency-Key", "X-Idempotency-Key",
}

func isHopByHop(name string) bool {
	return slices.ContainsFunc(hopByHopHeaders, func(h string) bool { return strings.EqualFold(h, name) })
}

func copyRequestHeader(to http.Header, from *fasthttp.RequestHeader) {
	for name, value := range from.All() {
		if !isHopByHop(string(name)) {
			to.Add(string(name), string(value))
		}
	}
}

// copyResponseHeader copies the status and the headers of a member's response.
func copyResponseHeader(to *fasthttp.ResponseHeader, from *http.Response) {
	to.SetStatusCode(from.StatusCode)
	for _, name := range slices.Sorted(maps.Keys(from.Header)) { // sorted, to keep simulations deterministic
		if isHopByHop(name) || name == fasthttp.HeaderDate {
			continue
		}
		to.Del(name)
		for _, value := range from.Header[name] {
			to.Add(name, value)
		}
	}
}
