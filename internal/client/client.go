package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"holdfast/transport"
)

// Client limits and timeouts.
const (
	// MaxEndpoints is the maximum number of endpoints.
	MaxEndpoints = 64
	// MaxResponseBytes is the maximum response size. A directory with a larger recursive listing must be read in parts.
	MaxResponseBytes = 256 << 20
	// dialTimeout bounds one connection attempt, so that a host that drops packets leaves time for the other endpoints.
	dialTimeout = 2 * time.Second
	// defaultSlowTimeout is the lower bound for the default Client.SlowTimeout.
	defaultSlowTimeout = 20 * time.Second
	// snippetBytes is the number of bytes of an unexpected response to include in an error.
	snippetBytes = 120
)

// Client sends requests to a list of endpoints, which it tries in order. It is not safe for concurrent use.
type Client struct {
	// SlowTimeout replaces the timeout for management writes, which may wait until a node has joined or left a cluster.
	SlowTimeout time.Duration

	endpoints     []string // scheme://host:port, no trailing slash
	timeout       time.Duration
	stallTimeout  time.Duration // inactivity timeout for snapshot downloads
	http          *http.Client
	authorization string // Authorization header; omitted if empty
	user          string // the name in authorization, if that has a password
}

// New returns a client for endpoints of the form "http://host:port", "https://host:port" or "host:port". The timeout
// applies to all calls except watches. New does not connect. Errors are of type *EndpointError.
func New(endpoints []string, timeout time.Duration) (*Client, error) {
	if len(endpoints) == 0 {
		return nil, &EndpointError{Reason: "contains no endpoints"}
	}
	if len(endpoints) > MaxEndpoints {
		return nil, &EndpointError{
			Endpoint: endpoints[MaxEndpoints],
			Reason:   fmt.Sprintf("exceeds the limit of %d endpoints", MaxEndpoints),
		}
	}
	normalized := make([]string, len(endpoints))
	for i, text := range endpoints {
		var err error
		if normalized[i], err = normalizeEndpoint(text); err != nil {
			return nil, err
		}
	}
	return newClient(normalized, timeout), nil
}

// ForURL returns a client for the server in an http or https URL. The URL's path is ignored.
func ForURL(server *url.URL, timeout time.Duration) *Client {
	return newClient([]string{BaseURL(server)}, timeout)
}

// newClient returns a client for endpoints that have been normalized.
func newClient(endpoints []string, timeout time.Duration) *Client {
	c := &Client{
		endpoints:    endpoints,
		timeout:      timeout,
		stallTimeout: stallTimeout,
		SlowTimeout:  max(timeout, defaultSlowTimeout),
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		// An unresponsive endpoint must leave time for the others.
		share := timeout / time.Duration(len(endpoints))
		ctx, cancel := context.WithTimeout(ctx, min(dialTimeout, share))
		defer cancel()
		conn, err := transport.TCP().Dial(ctx, addr)
		return conn, cmp.Or(errors.Unwrap(err), err) // the cause already contains the address
	}
	c.http = &http.Client{
		Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 1},
		// The store never redirects, and following a redirect could send a write twice.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Endpoints returns the endpoints in their normalized form.
func (c *Client) Endpoints() []string { return c.endpoints }

// Next moves the first endpoint to the end of the list.
func (c *Client) Next() {
	c.endpoints = slices.Concat(c.endpoints[1:], c.endpoints[:1])
}

// normalizeEndpoint validates an endpoint and returns it as scheme://host:port. The default scheme is http.
func normalizeEndpoint(endpoint string) (string, error) {
	text := strings.TrimSpace(endpoint)
	if text == "" {
		return "", &EndpointError{Endpoint: endpoint, Reason: "is empty"}
	}
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := ParseURL(text)
	switch {
	case err != nil:
		return "", &EndpointError{Endpoint: endpoint, Reason: "is not a URL"}
	case u.Scheme != "http" && u.Scheme != "https":
		return "", &EndpointError{Endpoint: endpoint, Reason: "has unsupported scheme " + u.Scheme + " (use http or https)"}
	case u.Host == "" || u.Hostname() == "":
		return "", &EndpointError{Endpoint: endpoint, Reason: "has no host"}
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil:
		return "", &EndpointError{Endpoint: endpoint, Reason: "must contain only a scheme, host and port"}
	}
	return BaseURL(u), nil
}

// bareZone matches a URL up to the "%" of an IPv6 zone, and the "25" that escapes it.
var bareZone = regexp.MustCompile(`^(\w+://\[[[:xdigit:]:.]+%)(?:25)?([^\]])`)

// ParseURL is url.Parse, but also accepts an IPv6 zone as ip(8) prints it: http://[fe80::1%eth0]:2379.
func ParseURL(text string) (*url.URL, error) {
	return url.Parse(bareZone.ReplaceAllString(text, "${1}25$2"))
}

// BaseURL returns the scheme, host and port of a URL.
func BaseURL(u *url.URL) string { return (&url.URL{Scheme: u.Scheme, Host: u.Host}).String() }

// Response is the response of one endpoint.
type Response struct {
	Status   int
	Body     []byte // empty if the server closed a watch
	Index    uint64 // X-Etcd-Index, 0 if absent
	Endpoint string
}

// err returns nil for a 2xx status, and otherwise a *StoreError or a *ProtocolError.
func (r Response) err() error {
	if isSuccess(r.Status) {
		return nil
	}
	e := &StoreError{Status: r.Status, Endpoint: r.Endpoint}
	if json.Unmarshal(r.Body, e) != nil || e.Message == "" {
		return r.protocolError()
	}
	return e
}

// protocolError returns the error for a response that is not from the etcd v2 API.
func (r Response) protocolError() error {
	var native struct{ Error string }
	_ = json.Unmarshal(r.Body, &native) // other responses leave it empty
	return &ProtocolError{
		message:  native.Error,
		Endpoint: r.Endpoint,
		Status:   r.Status,
		Body:     strings.TrimSpace(string(r.Body[:min(len(r.Body), snippetBytes)])),
	}
}

// Get reads a path from the first endpoint that responds. It fails over after a lost connection, a timeout or a 5xx
// status.
func (c *Client) Get(ctx context.Context, path string, query url.Values) (Response, error) {
	return tryEndpoints(ctx, c, func(endpoint string, timeout time.Duration) (Response, error) {
		return c.getOne(ctx, endpoint, path, query, timeout)
	})
}

// GetLong is like [Client.Get], but waits for the response until ctx is done. The timeout applies to a preceding request,
// which distinguishes an unresponsive endpoint from a slow read.
func (c *Client) GetLong(ctx context.Context, path string, query url.Values) (Response, error) {
	return tryEndpoints(ctx, c, func(endpoint string, remaining time.Duration) (Response, error) {
		// A slow failure of one endpoint must not use up the time of the others.
		probeCtx, cancel := context.WithTimeout(ctx, max(remaining, c.timeout/time.Duration(len(c.endpoints))))
		defer cancel()
		r, err := c.roundTrip(probeCtx, http.MethodGet, endpoint, "/version", body{})
		if err == nil {
			r, err = c.roundTrip(ctx, http.MethodGet, endpoint, target(path, query), body{})
		}
		if err != nil {
			return r, err
		}
		return r, r.err()
	})
}

// tryEndpoints calls try for each endpoint in turn until one responds. The client's timeout covers all attempts, and
// each attempt gets an equal share of the remaining time.
func tryEndpoints[T any](
	ctx context.Context, c *Client, try func(endpoint string, timeout time.Duration) (T, error),
) (T, error) {
	var none T
	var failed []Attempt
	var storeErr error
	deadline := time.Now().Add(c.timeout)
	for i, endpoint := range c.endpoints {
		share := time.Until(deadline) / time.Duration(len(c.endpoints)-i)
		resp, err := try(endpoint, share)
		if err == nil || !canTryNext(err) {
			return resp, err
		}
		if _, ok := errors.AsType[*StoreError](err); ok {
			storeErr = err
		}
		failed = append(failed, Attempt{Endpoint: endpoint, Err: err})
		if ctx.Err() != nil {
			break
		}
	}
	// A "no leader" response from one member is more useful than a connection error from another.
	if storeErr != nil {
		return none, storeErr
	}
	return none, &UnreachableError{Attempts: failed}
}

// getOne reads a path from one endpoint. A status other than 2xx is an error.
func (c *Client) getOne(
	ctx context.Context, endpoint, path string, query url.Values, timeout time.Duration,
) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := c.roundTrip(ctx, http.MethodGet, endpoint, target(path, query), body{})
	if err != nil {
		return r, err
	}
	return r, r.err()
}

// GetFrom reads a path from one endpoint, given as a base URL. Use it for all server-supplied URLs. If the client has
// an https:// endpoint, it rejects unconfigured http:// URLs, which would expose its credentials. Calls of GetFrom may
// run concurrently with each other.
func (c *Client) GetFrom(ctx context.Context, endpoint, path string) (Response, error) {
	endpoint = strings.TrimRight(endpoint, "/")
	isHTTPS := func(url string) bool { return strings.HasPrefix(url, "https://") }
	trusted := isHTTPS(endpoint) || slices.Contains(c.endpoints, endpoint)
	if !trusted && slices.ContainsFunc(c.endpoints, isHTTPS) {
		return Response{}, errClearText
	}
	return c.getOne(ctx, endpoint, path, nil, c.timeout)
}

var errClearText = errors.New(
	"skipped because --endpoints uses TLS and this URL does not; add it to --endpoints to allow a plaintext connection")

// Write sends a request that modifies the store. It fails over only if it could not connect or the store responds with
// 503. Once the request has been sent, a lost response or any other 5xx status results in an *UnknownOutcomeError.
func (c *Client) Write(ctx context.Context, method, path string, query, form url.Values) (Response, error) {
	if form == nil {
		return c.write(ctx, method, path, query, body{})
	}
	return c.write(ctx, method, path, query, textBody("application/x-www-form-urlencoded", form.Encode()))
}

// body is the body of a request. The zero value is an empty body.
type body struct {
	mediaType string
	size      int64
	open      func() io.Reader // called for each attempt
}

func textBody(mediaType, text string) body {
	return body{mediaType: mediaType, size: int64(len(text)), open: func() io.Reader { return strings.NewReader(text) }}
}

// jsonBody encodes a request; nil is an empty body.
func jsonBody(request any) (body, error) {
	if request == nil {
		return body{}, nil
	}
	if !utf8.ValidString(fmt.Sprintf("%v", request)) { // %v prints all strings verbatim
		return body{}, ErrNotUTF8
	}
	text, err := json.Marshal(request)
	if err != nil {
		return body{}, fmt.Errorf("create request: %w", err)
	}
	return textBody("application/json", string(text)), nil
}

// write is [Client.Write] for a body of any media type.
func (c *Client) write(ctx context.Context, method, path string, query url.Values, content body) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return c.writeUntilDone(ctx, method, target(path, query), content)
}

// WriteLong is like [Client.Write] without a form, but waits for the response until ctx is done.
func (c *Client) WriteLong(ctx context.Context, method, path string, query url.Values) (Response, error) {
	return c.writeUntilDone(ctx, method, target(path, query), body{})
}

func (c *Client) writeUntilDone(ctx context.Context, method, target string, content body) (Response, error) {
	resp, err := c.failover(ctx, method, target, content, isNotApplied)
	if err != nil {
		return resp, err
	}
	err = resp.err()
	if isServerError(resp.Status) && !isNotApplied(resp) {
		return resp, &UnknownOutcomeError{Endpoint: resp.Endpoint, Err: err}
	}
	return resp, err
}

// isNotApplied reports whether a response is a 503 or 507 that proves that a write was not applied. A proxy may return 503
// after forwarding the request. The store returns them only if nothing was changed, except for timeouts of the v3 API.
func isNotApplied(resp Response) bool {
	storeErr, fromStore := errors.AsType[*StoreError](resp.err())
	if !fromStore || (resp.Status != http.StatusServiceUnavailable && resp.Status != http.StatusInsufficientStorage) {
		return false
	}
	return !strings.HasPrefix(storeErr.Message, rpctypes.ErrTimeout.Error())
}

// writeJSON sends a write with a JSON body, or without a body if request is nil.
func (c *Client) writeJSON(ctx context.Context, method, path string, request any) (Response, error) {
	content, err := jsonBody(request)
	if err != nil {
		return Response{}, err
	}
	return c.write(ctx, method, path, nil, content)
}

// failover tries the endpoints in turn and returns the last response, whatever its status. It moves on after a
// connection failure, a failed read request, or a 503 response for which shouldRetry returns true. Reads divide the
// remaining time among the endpoints.
func (c *Client) failover(
	ctx context.Context, method, target string, content body, shouldRetry func(Response) bool,
) (last Response, _ error) {
	var failed []Attempt
	for i, endpoint := range c.endpoints {
		attemptCtx := ctx
		cancel := func() {}
		if deadline, ok := ctx.Deadline(); ok && method == http.MethodGet {
			share := time.Until(deadline) / time.Duration(len(c.endpoints)-i)
			attemptCtx, cancel = context.WithTimeout(ctx, share)
		}
		resp, err := c.roundTrip(attemptCtx, method, endpoint, target, content)
		cancel()
		if _, unknown := errors.AsType[*UnknownOutcomeError](err); unknown {
			return resp, err
		}
		if err != nil {
			failed = append(failed, Attempt{Endpoint: endpoint, Err: err})
		} else {
			last = resp
			if resp.Status != http.StatusServiceUnavailable || !shouldRetry(resp) {
				break
			}
		}
		if ctx.Err() != nil {
			break
		}
	}

	anyResponded := last.Status != 0
	if !anyResponded {
		return last, &UnreachableError{Attempts: failed}
	}
	return last, nil
}

// roundTrip sends a request to one endpoint and reads the response. If a write fails after the connection was
// established, the error is an *UnknownOutcomeError.
func (c *Client) roundTrip(ctx context.Context, method, endpoint, target string, content body) (r Response, err error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	response, err := c.start(ctx, method, endpoint+target, content)
	if err == nil {
		defer response.Body.Close()
		r, err = readResponse(response, endpoint)
	}
	if err == nil || method == http.MethodGet {
		return r, err
	}
	// A server that rejects the client's certificate has not read the request.
	if connected.Load() && !IsCertificateRejected(err) {
		err = &UnknownOutcomeError{Endpoint: endpoint, Err: err}
	}
	return r, err
}

// target returns the escaped path and query of a request.
func target(path string, query url.Values) string {
	return (&url.URL{Path: path, RawQuery: query.Encode()}).String()
}

// start sends a request and returns when the response headers have arrived.
func (c *Client) start(ctx context.Context, method, url string, content body) (*http.Response, error) {
	var from io.Reader
	if content.open != nil {
		from = content.open()
	}
	request, err := http.NewRequestWithContext(ctx, method, url, from)
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	request.ContentLength = content.size
	if content.mediaType != "" {
		request.Header.Set("Content-Type", content.mediaType)
	}
	if c.authorization != "" {
		request.Header.Set("Authorization", c.authorization)
	}
	response, err := c.http.Do(request)
	return response, withoutURL(err)
}

// readBody calls read with the body of a response, and describes its error. An oversized body results in an error rather
// than being truncated.
func readBody(response *http.Response, endpoint string, read func(io.Reader) error) error {
	tooLarge := &ProtocolError{Endpoint: endpoint, Status: response.StatusCode, tooLarge: true}
	if response.ContentLength > MaxResponseBytes {
		return tooLarge
	}
	err := read(http.MaxBytesReader(nil, response.Body, MaxResponseBytes))
	if _, exceeded := errors.AsType[*http.MaxBytesError](err); exceeded {
		return tooLarge
	}
	if err != nil {
		return fmt.Errorf("truncated response: %w", withoutURL(err))
	}
	return nil
}

// readResponse reads a whole response.
func readResponse(response *http.Response, endpoint string) (Response, error) {
	var body []byte
	err := readBody(response, endpoint, func(r io.Reader) (err error) {
		body, err = io.ReadAll(r)
		return err
	})
	if err != nil {
		return Response{}, err
	}
	return Response{
		Status:   response.StatusCode,
		Body:     body,
		Endpoint: endpoint,
		Index:    parseIndex(response.Header.Get("X-Etcd-Index")),
	}, nil
}

// canTryNext reports whether the request might succeed on another endpoint. Other errors would recur on every member.
func canTryNext(err error) bool {
	status := StatusOf(err)
	return status == 0 || isServerError(status)
}

// isSuccess reports whether an HTTP status is 2xx.
func isSuccess(status int) bool { return status/100 == 2 }

// isServerError reports whether an HTTP status is 5xx.
func isServerError(status int) bool { return status/100 == 5 }

// withoutURL strips the method and URL from a transport error, because the final message already includes the endpoint
// and key.
func withoutURL(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("timed out: %w", err)
	}
	return err
}

// UseDialer makes the client connect with dial instead of TCP. It must be called before the first request.
func (c *Client) UseDialer(dial func(ctx context.Context, addr string) (net.Conn, error)) {
	c.http.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return dial(ctx, addr)
	}
}

// UseTLS sets the TLS configuration for https endpoints. It must be called before the first request.
func (c *Client) UseTLS(cfg *tls.Config) {
	transport := c.http.Transport.(*http.Transport)
	transport.TLSClientConfig = cfg
	hasIPv6Zone := func(endpoint string) bool { return strings.Contains(endpoint, "%") }
	if !slices.ContainsFunc(c.endpoints, hasIPv6Zone) {
		return
	}
	// Strip the IPv6 zone, which net/http would otherwise match against the certificate.
	transport.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := transport.DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(addr) // the address was just dialed
		connConfig := cfg.Clone()
		connConfig.ServerName, _, _ = strings.Cut(host, "%")
		return tls.Client(conn, connConfig), nil // net/http does the handshake
	}
}
