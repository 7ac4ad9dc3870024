package conform

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// requestTimeout bounds a request that does not run in the background.
	requestTimeout = 10 * time.Second
	// maxBodyBytes bounds how much of a response is read.
	maxBodyBytes = 64 << 20
	formType     = "application/x-www-form-urlencoded"
)

// Client is a client of the server under test. It is not safe for concurrent use.
type Client struct {
	base      *url.URL
	transport *http.Transport
	prefix    string // keeps root directories unique across runs against the same server
	roots     int    // number of root directories allocated
}

// NewClient returns a client of the server at base, such as http://127.0.0.1:2379.
func NewClient(base string) (*Client, error) {
	u, err := url.Parse(strings.TrimRight(base, "/"))
	if err != nil || u.Scheme != "http" || u.Host == "" {
		return nil, fmt.Errorf("invalid client URL %q; use the form http://HOST:PORT", base)
	}
	return &Client{
		base:      u,
		transport: &http.Transport{DisableCompression: true},
		prefix:    "c" + strconv.FormatInt(time.Now().UnixNano()%1e9, 36),
	}, nil
}

// Close closes idle connections.
func (s *Client) Close() { s.transport.CloseIdleConnections() }

// newRoot returns the name of an unused top-level directory.
func (s *Client) newRoot() string {
	s.roots++
	return fmt.Sprintf("%s-%d", s.prefix, s.roots)
}

// A request is sent verbatim, including any dot segments and invalid escapes in its target.
type request struct {
	method, target string
	header         http.Header
	body           io.Reader
}

// A response holds the part of an HTTP response received so far.
type response struct {
	status     int
	header     http.Header
	transfer   string // chunked, length or close
	body       []byte
	lines      []timedLine // non-blank lines of the body
	at         time.Time   // when the last byte arrived
	ended      bool
	lateHeader bool // the header did not arrive within the timeout
	err        error
}

type timedLine struct {
	text string
	at   time.Time
}

// An exchange is a request in progress.
type exchange struct {
	cancel  context.CancelFunc
	ended   chan struct{} // closed when the response is complete or has failed
	changed chan struct{} // receives a value when the header or a line arrives

	mu       sync.Mutex
	response response
}

// start sends a request in the background, and waits up to headerTimeout for the response header.
func (s *Client) start(ctx context.Context, r request, headerTimeout time.Duration) *exchange {
	ctx, cancel := context.WithCancel(ctx)
	e := &exchange{cancel: cancel, ended: make(chan struct{}), changed: make(chan struct{}, 1)}
	go func() {
		defer close(e.ended)
		defer cancel()
		err := s.receive(ctx, r, e)
		e.update(func(r *response) {
			// An exchange canceled by the client is incomplete, but has not failed.
			r.ended = err == nil
			if ctx.Err() == nil || r.status == 0 {
				r.err = err
			}
		})
	}()
	select {
	case <-e.changed:
	case <-time.After(headerTimeout):
		e.update(func(r *response) { r.lateHeader = true })
	}
	return e
}

func (s *Client) receive(ctx context.Context, r request, e *exchange) error {
	req, err := http.NewRequestWithContext(ctx, r.method, s.base.String(), r.body)
	if err != nil {
		return err
	}
	req.URL = &url.URL{Scheme: s.base.Scheme, Host: s.base.Host, Opaque: r.target}
	maps.Copy(req.Header, r.header)
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	e.update(func(r *response) {
		r.status = resp.StatusCode
		r.header = resp.Header
		r.transfer = "close"
		if slices.Contains(resp.TransferEncoding, "chunked") {
			r.transfer = "chunked"
		} else if resp.ContentLength >= 0 {
			r.transfer = "length"
		}
	})
	for body := bufio.NewReader(io.LimitReader(resp.Body, maxBodyBytes)); err == nil; {
		var line string
		line, err = body.ReadString('\n')
		e.update(func(r *response) {
			r.at = time.Now()
			r.body = append(r.body, line...)
			if strings.TrimSpace(line) != "" {
				r.lines = append(r.lines, timedLine{text: line, at: r.at})
			}
		})
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return fmt.Errorf("read the body of a %d response: %w", resp.StatusCode, err)
}

func (e *exchange) update(change func(*response)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change(&e.response)
	select {
	case e.changed <- struct{}{}:
	default:
	}
}

// current returns the response so far. Its slices are only ever appended to, so they can be shared.
func (e *exchange) current() *response {
	e.mu.Lock()
	defer e.mu.Unlock()
	r := e.response
	return &r
}

// wait returns the complete response, or a partial response if the timeout expires.
func (e *exchange) wait(timeout time.Duration) *response {
	select {
	case <-e.ended:
	case <-time.After(timeout):
	}
	return e.current()
}

// waitStream waits until a stream has delivered n lines and then been idle for the quiet period.
func (e *exchange) waitStream(n int, timeout, quiet time.Duration) *response {
	for deadline := time.After(timeout); ; {
		if len(e.current().lines) >= n {
			deadline = time.After(quiet)
		}
		select {
		case <-e.changed:
			continue
		case <-e.ended:
		case <-deadline:
		}
		return e.current()
	}
}

// close cancels the request if it is still in progress, and returns the response received so far.
func (e *exchange) close() *response {
	e.cancel()
	<-e.ended
	return e.current()
}

// do sends a request and waits for the complete response. Failures are reported in the response's err field.
func (s *Client) do(ctx context.Context, r request, timeout time.Duration) *response {
	e := s.start(ctx, r, timeout)
	e.wait(timeout)
	resp := e.close()
	if resp.err == nil && (!resp.ended || resp.lateHeader) {
		resp.err = fmt.Errorf("no complete response within %v", timeout)
	}
	return resp
}

// index returns the server's X-Etcd-Index. header may hold credentials.
func (s *Client) index(ctx context.Context, header http.Header) (uint64, error) {
	r := s.do(ctx, request{method: http.MethodGet, target: "/v2/keys/", header: header}, requestTimeout)
	index, err := strconv.ParseUint(r.header.Get("X-Etcd-Index"), 10, 63)
	if err != nil || r.status != http.StatusOK {
		return 0, errors.Join(fmt.Errorf("read the index of %s: status %d", s.base, r.status), r.err, err)
	}
	return index, nil
}

// removeRoot removes a root directory if it exists.
func (s *Client) removeRoot(ctx context.Context, name string) {
	s.do(ctx, request{method: http.MethodDelete, target: "/v2/keys/" + name + "?recursive=true"}, requestTimeout)
}
