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

	"holdfast/transport"
)

// Limits for what a server sends and what a user lists.
const (
	// MaxEndpoints is the highest number of endpoints.
	MaxEndpoints = 64
	// MaxAnswerBytes is the longest response. A directory with a longer recursive listing must
	// be read in parts.
	MaxAnswerBytes = 256 << 20
	// maxDial is the timeout of one connection attempt. A host that drops packets must not use
	// up the time for the other endpoints.
	maxDial = 2 * time.Second
	// defaultSlowTimeout is the minimum default of Client.SlowTimeout.
	defaultSlowTimeout = 20 * time.Second
	// snippetBytes is how much of an unexpected response an error shows.
	snippetBytes = 120
)

// Client sends requests to a list of endpoints, in this order. It is not safe for concurrent
// use.
type Client struct {
	// SlowTimeout replaces the timeout for management writes, which may wait until a node has joined or left a cluster.
	SlowTimeout time.Duration

	endpoints []string // scheme://host:port, no trailing slash
	timeout   time.Duration
	stall     time.Duration // longest time without progress of a snapshot
	http      *http.Client
}

// New returns a client for endpoints in the form "http://host:port", "https://host:port" or "host:port". All calls
// except a watch end within timeout. New makes no connection. Errors are of type
// *EndpointError.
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
	normal := make([]string, len(endpoints))
	for i, text := range endpoints {
		var err error
		if normal[i], err = normalize(text); err != nil {
			return nil, err
		}
	}
	return newClient(normal, timeout), nil
}

// At returns a client for the server of a URL, which may have the scheme https. The client's paths do
// not begin with that of the URL.
func At(server *url.URL, timeout time.Duration) *Client {
	return newClient([]string{BaseURL(server)}, timeout)
}

func newClient(endpoints []string, timeout time.Duration) *Client {
	c := &Client{endpoints: endpoints, timeout: timeout, stall: stallTime, SlowTimeout: max(timeout, defaultSlowTimeout)}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, min(maxDial, timeout/time.Duration(len(endpoints))))
		defer cancel()
		conn, err := transport.TCP().Dial(ctx, addr)
		return conn, cmp.Or(errors.Unwrap(err), err) // the cause already contains the address
	}
	c.http = &http.Client{
		Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 1},
		// The store never redirects. To follow a redirect could send a write twice.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Endpoints returns the endpoints in their normalized form.
func (c *Client) Endpoints() []string { return c.endpoints }

// Next makes the second endpoint the first.
func (c *Client) Next() {
	c.endpoints = append(c.endpoints[1:len(c.endpoints):len(c.endpoints)], c.endpoints[0])
}

func normalize(endpoint string) (string, error) {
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

// Answer is a response with a 2xx status. Its body is empty if the server ended a watch.
type Answer struct {
	Status   int
	Body     []byte
	Index    uint64 // X-Etcd-Index, 0 if absent
	Endpoint string
}

// Get reads a path from the first endpoint that responds. After a lost connection, a timeout or
// a 5xx status it tries the next one.
func (c *Client) Get(ctx context.Context, path string, query url.Values) (Answer, error) {
	return first(ctx, c, func(endpoint string, timeout time.Duration) (Answer, error) {
		return c.getOne(ctx, endpoint, path, query, timeout)
	})
}

// first calls ask for one endpoint after another until one responds. The client's timeout is
// for all endpoints together. Each gets an equal part of the remaining time.
func first[T any](ctx context.Context, c *Client, ask func(endpoint string, timeout time.Duration) (T, error)) (T, error) {
	var none T
	var failed []Attempt
	var answered error
	deadline := time.Now().Add(c.timeout)
	for i, endpoint := range c.endpoints {
		answer, err := ask(endpoint, time.Until(deadline)/time.Duration(len(c.endpoints)-i))
		if err == nil || !mayAskNext(err) {
			return answer, err
		}
		if isAnswer(err) {
			answered = err
		}
		failed = append(failed, Attempt{endpoint, err})
		if ctx.Err() != nil {
			break
		}
	}
	// The response "no leader" of one member is more useful than a failed connection to another.
	if answered != nil {
		return none, answered
	}
	return none, &UnreachableError{Attempts: failed}
}

func (c *Client) getOne(ctx context.Context, endpoint, path string, query url.Values, timeout time.Duration) (Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := newRequest(ctx, http.MethodGet, endpoint, path, query, body{})
	if err != nil {
		return Answer{}, err
	}
	return c.exchange(request, endpoint)
}

// GetFrom reads a path from one endpoint, given as a base URL. It is the only call for URLs that a server reports. A
// client with an https:// endpoint does not follow such a URL to http://, which would expose its credentials.
func (c *Client) GetFrom(ctx context.Context, endpoint, path string) (Answer, error) {
	endpoint = strings.TrimRight(endpoint, "/")
	isHTTPS := func(url string) bool { return strings.HasPrefix(url, "https://") }
	if !isHTTPS(endpoint) && !slices.Contains(c.endpoints, endpoint) && slices.ContainsFunc(c.endpoints, isHTTPS) {
		return Answer{}, errClearText
	}
	return c.getOne(ctx, endpoint, path, nil, c.timeout)
}

var errClearText = errors.New("skipped because --endpoints uses TLS and this URL does not; add it to --endpoints to allow a plaintext connection")

// Write sends a request that changes the store. It tries the next endpoint only if no
// connection was made, or if the store answers 503. After the request was sent, a missing response or
// another 5xx status gives an *UnknownOutcomeError.
func (c *Client) Write(ctx context.Context, method, path string, query, form url.Values) (Answer, error) {
	if form == nil {
		return c.write(ctx, method, path, query, body{})
	}
	return c.write(ctx, method, path, query, body{"application/x-www-form-urlencoded", form.Encode()})
}

// body is the body of a request. The zero value stands for none.
type body struct{ mediaType, text string }

func (c *Client) write(ctx context.Context, method, path string, query url.Values, content body) (Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var failed []Attempt
	var refused error
	for _, endpoint := range c.endpoints {
		var connected atomic.Bool
		traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
		})
		request, err := newRequest(traced, method, endpoint, path, query, content)
		if err != nil {
			return Answer{}, err
		}
		answer, err := c.exchange(request, endpoint)
		if err == nil || !mayAskNext(err) {
			return answer, err
		}
		var refusal *StoreError
		if errors.As(err, &refusal) && refusal.Status == http.StatusServiceUnavailable {
			refused = err // the store says so only if nothing was done
			continue
		}
		if connected.Load() && !WantsCertificate(err) {
			return Answer{}, &UnknownOutcomeError{Endpoint: endpoint, Err: err}
		}
		failed = append(failed, Attempt{endpoint, err})
		if ctx.Err() != nil {
			break
		}
	}
	if refused != nil {
		return Answer{}, refused
	}
	return Answer{}, &UnreachableError{Attempts: failed}
}

func newRequest(ctx context.Context, method, endpoint, path string, query url.Values, content body) (*http.Request, error) {
	target := endpoint + (&url.URL{Path: path, RawQuery: query.Encode()}).String()
	request, err := http.NewRequestWithContext(ctx, method, target, strings.NewReader(content.text))
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	if content.mediaType != "" {
		request.Header.Set("Content-Type", content.mediaType)
	}
	return request, nil
}

// exchange sends a request and reads the response.
func (c *Client) exchange(request *http.Request, endpoint string) (Answer, error) {
	response, err := c.http.Do(request)
	if err != nil {
		return Answer{}, plain(err)
	}
	defer response.Body.Close()
	return readAnswer(response, endpoint)
}

func readAnswer(response *http.Response, endpoint string) (Answer, error) {
	body, err := readBody(response, endpoint)
	if err != nil {
		return Answer{}, err
	}
	if response.StatusCode/100 == 2 {
		return Answer{
			Status: response.StatusCode, Body: body, Endpoint: endpoint,
			Index: parseIndex(response.Header.Get("X-Etcd-Index")),
		}, nil
	}
	refusal := &StoreError{Status: response.StatusCode, Endpoint: endpoint}
	if json.Unmarshal(body, refusal) != nil || refusal.Message == "" {
		return Answer{}, foreign(endpoint, response.StatusCode, body)
	}
	return Answer{}, refusal
}

// readBody reads a response. One that is too long is an error, and is never truncated.
func readBody(response *http.Response, endpoint string) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(response.Body, MaxAnswerBytes+1))
	if err != nil {
		return nil, fmt.Errorf("truncated response: %w", plain(err))
	}
	if len(body) > MaxAnswerBytes {
		return nil, &ProtocolError{Endpoint: endpoint, Status: response.StatusCode, Body: fmt.Sprintf("more than %d bytes", MaxAnswerBytes)}
	}
	return body, nil
}

func foreign(endpoint string, status int, body []byte) *ProtocolError {
	text := strings.TrimSpace(string(body[:min(len(body), snippetBytes)]))
	return &ProtocolError{Endpoint: endpoint, Status: status, Body: text}
}

// mayAskNext reports whether another endpoint may give a better response. After an error of the
// store it would be the same on every member.
func mayAskNext(err error) bool {
	var refusal *StoreError
	if errors.As(err, &refusal) {
		return refusal.Status/100 == 5
	}
	var protocol *ProtocolError
	if errors.As(err, &protocol) {
		return protocol.Status/100 == 5
	}
	return true
}

func isAnswer(err error) bool {
	var refusal *StoreError
	return errors.As(err, &refusal)
}

// plain removes the method and the URL from a transport error, because the message already has
// the endpoint and the key.
func plain(err error) error {
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("timed out: %w", err)
	}
	return err
}

// UseTLS sets the configuration for endpoints with https. It must be called before the first request.
func (c *Client) UseTLS(cfg *tls.Config) {
	transport := c.http.Transport.(*http.Transport)
	transport.TLSClientConfig = cfg
	if !strings.Contains(strings.Join(c.endpoints, ""), "%") {
		return
	}
	// net/http would look for the IPv6 zone in the certificate.
	transport.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := transport.DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(addr)
		cfg := cfg.Clone()
		cfg.ServerName, _, _ = strings.Cut(host, "%")
		return tls.Client(conn, cfg), nil // net/http does the handshake
	}
}
