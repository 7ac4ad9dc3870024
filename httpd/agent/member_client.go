package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"

	"holdfast/httpd"
	"holdfast/transport/latency"
)

var (
	// errNoMember means that no member has accepted a request, so it may be sent again.
	errNoMember = errors.New("no member is available: the request was not processed")
	// errNoResponse means that a member may have received a request, but did not respond. Only a read may be sent again.
	errNoResponse = errors.New("no response from the member that received the request")

	errUnreachable = errors.New("the member is unreachable")
	errTimeout     = errors.New("the member timed out")
)

const (
	dialTimeout = time.Second
	// responseMargin is how much longer than a member's request timeout the agent waits for a response.
	responseMargin = 2 * time.Second
	// minResponseTimeout allows for members with the default election timeout, even if the agent's is shorter.
	minResponseTimeout = proxyTimeout + time.Second
	// minAttempts lets a read fail over from a frozen member, whose timeout alone exceeds proxyTimeout.
	minAttempts = 2
	// maxIdleConns limits the idle connections to each member. Each is kept for idleConnTimeout, which is shorter than a
	// member's idle timeout.
	maxIdleConns    = 64
	idleConnTimeout = 30 * time.Second
	// maxReasonBytes limits how much of a rejection's body is read.
	maxReasonBytes = 256
	// largeBodyBytes is the size from which a body is not kept in memory any longer than necessary.
	largeBodyBytes = 64 << 10
)

// dialer connects to a member's client URL.
type dialer interface {
	DialMember(ctx context.Context, url string) (net.Conn, error)
}

// requestKind determines a request's timeouts.
type requestKind uint8

const (
	ordinaryRequest requestKind = iota
	slowRequest                 // the response may take indefinitely to begin
	watchRequest                // the response begins promptly, but may pause indefinitely
)

// request is a request to a member.
type request struct {
	kind        requestKind
	method, uri string
	header      http.Header
	body        []byte    // not retained
	upload      io.Reader // replaces body; such a request can be sent only once
	placement
}

func (r *request) isRead() bool { return r.method == http.MethodGet || r.method == http.MethodHead }

// build returns the HTTP request for a member.
func (r *request) build(ctx context.Context, member *url.URL) (*http.Request, error) {
	// The transport may still read the body after the response has arrived, so it gets a copy.
	body := r.upload
	switch {
	case len(r.body) >= largeBodyBytes:
		body = &net.Buffers{bytes.Clone(r.body)} // unlike a bytes.Reader, it drops the data once it has been read
	case len(r.body) > 0:
		body = bytes.NewReader(bytes.Clone(r.body))
	}
	out, err := http.NewRequestWithContext(ctx, r.method, "", body)
	if err != nil {
		return nil, err
	}
	out.URL = &url.URL{Scheme: member.Scheme, Host: member.Host, Opaque: r.uri} // Opaque is sent verbatim
	out.Host = "localhost"                                                      // every member accepts this name
	out.Header = r.header
	out.ContentLength = int64(len(r.body))
	return out, nil
}

// client sends requests to members, and fails over between them. Its methods are safe for concurrent use.
type client struct {
	transport *http.Transport
	balancer  *balancer
	// responseTimeout limits the wait for a member's response headers.
	responseTimeout time.Duration
	// stallTimeout limits the time to send a request, and each read of a response body.
	stallTimeout time.Duration
}

// latencyKey is the context key under which a request passes the members' latency to its dial.
type latencyKey struct{}

// newClient returns a client that connects to members through d, which also provides TLS. requestTimeout is how
// long a member is expected to wait for the cluster.
func newClient(d dialer, b *balancer, requestTimeout, stallTimeout time.Duration) *client {
	dial := func(ctx context.Context, url string) (net.Conn, error) {
		expected, _ := ctx.Value(latencyKey{}).(time.Duration)
		ctx, cancel := context.WithTimeout(ctx, latency.Extend(dialTimeout, expected))
		defer cancel()
		conn, err := d.DialMember(ctx, url)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errUnreachable, err)
		}
		return conn, nil
	}
	// The transport retries a write only if none of it was written, unless it has an idempotency key. Those headers are
	// never proxied; see hopByHopHeaders.
	transport := &http.Transport{
		DialContext:         func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, "http://"+addr) },
		DialTLSContext:      func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, "https://"+addr) },
		DisableCompression:  true,
		MaxIdleConnsPerHost: maxIdleConns,
		IdleConnTimeout:     idleConnTimeout,
	}
	return &client{
		transport:       transport,
		responseTimeout: max(requestTimeout+responseMargin, minResponseTimeout),
		stallTimeout:    stallTimeout,
		balancer:        b,
	}
}

// do sends a request to each member in turn until one accepts it, and returns the response and that member. It starts
// no attempt after proxyTimeout, other than the first minAttempts. The caller must close the response body. The
// error is errClearText, or wraps errNoMember or, for a write, errNoResponse.
func (c *client) do(ctx context.Context, members memberList, r *request) (*http.Response, *upstream, error) {
	candidates, err := c.balancer.order(members, r.placement)
	if err != nil {
		return nil, nil, err
	}
	lastErr := errors.New("no members are known")
	began := time.Now()
	for attempt, member := range candidates {
		if attempt >= minAttempts && time.Since(began) >= proxyTimeout {
			break
		}
		resp, err := c.send(ctx, members, member, r)
		if err == nil {
			return resp, member, nil
		}
		if errors.Is(err, errNoResponse) && !r.isRead() {
			return nil, nil, err
		}
		lastErr = err
	}
	return nil, nil, fmt.Errorf("%w (%w)", errNoMember, lastErr)
}

// send sends a request to one member. Unless the error wraps errNoResponse, the request was not executed.
func (c *client) send(ctx context.Context, members memberList, member *upstream, r *request) (*http.Response, error) {
	target, err := url.Parse(member.url)
	if err != nil {
		return nil, fmt.Errorf("client URL: %w", err)
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	expected := members.Latency()
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, latencyKey{}, expected))
	kind := r.kind // the closures below outlive the call, and must not retain the request's body
	timer := time.AfterFunc(c.stallTimeout, func() { cancel(errTimeout) })
	if kind == slowRequest {
		timer.Stop() // only the reads of its response body have a timeout
	}
	switch {
	case kind != ordinaryRequest:
		context.AfterFunc(ctx, c.balancer.attach(member, kind == watchRequest, cancel))
	case r.isRead(): // it can move only until its response begins
		defer c.balancer.attach(member, true /* movable */, cancel)()
	}

	// Once the request has a connection, the member may receive it. Once it is written, the timer limits the wait for the
	// response instead.
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { connected.Store(false) }, // also called when the transport retries
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
		WroteRequest: func(httptrace.WroteRequestInfo) {
			if kind != slowRequest {
				timer.Reset(latency.Extend(c.responseTimeout, expected))
			}
		},
	}
	var resp *http.Response
	out, err := r.build(httptrace.WithClientTrace(ctx, trace), target)
	if err == nil {
		resp, err = c.transport.RoundTrip(out)
	}
	timer.Stop()
	if err != nil {
		cancel(nil)
		if connected.Load() {
			err = fmt.Errorf("%w (%w)", errNoResponse, err)
		}
		return nil, fmt.Errorf("proxy to %s: %w", member.url, err)
	}

	body := &responseBody{body: resp.Body, cancel: cancel, timer: timer, timeout: c.stallTimeout}
	if kind == watchRequest && resp.StatusCode == http.StatusOK {
		body.timeout = httpd.NoTimeout
	}
	resp.Body = body
	rejectedByMember := resp.Header.Get(httpd.HeaderProxied) != ""
	if rejectedByMember {
		defer body.Close()
		reason, _ := io.ReadAll(io.LimitReader(body, maxReasonBytes)) // a partial reason is good enough
		return nil, fmt.Errorf("proxy to %s: %s", member.url, bytes.TrimSpace(reason))
	}
	return resp, nil
}

// responseBody aborts its request if a read takes longer than timeout.
type responseBody struct {
	body    io.ReadCloser
	cancel  context.CancelCauseFunc
	timer   *time.Timer // cancels the request
	timeout time.Duration
}

// Read implements io.Reader.
func (b *responseBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	defer b.timer.Stop()
	return b.body.Read(p)
}

// Close implements io.Closer.
func (b *responseBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
