package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// newTransport returns a transport that gives up connections on which nothing moves.
func newTransport(stall time.Duration) *http.Transport {
	dialer := &net.Dialer{Timeout: stall}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: stall, ResponseHeaderTimeout: stall, IdleConnTimeout: stall,
		MaxIdleConnsPerHost: 32, // for the concurrent reads of a listing
		// The library decides about compression.
		DisableCompression: true,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallConn{c, stall}, nil
		},
	}
}

// stallConn sets a new deadline before each read and write.
type stallConn struct {
	net.Conn
	stall time.Duration
}

// Read implements io.Reader.
func (c stallConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// Write implements io.Writer.
func (c stallConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// maxAnswerBytes is the longest answer that is no object. A listing has up to 1000 names.
const maxAnswerBytes = 8 << 20

// repeatable makes the library repeat requests that it would give up, or repeat too early.
//
// It returns from a failed request only when its body is no longer read. The library then sends the body again, from
// the same buffer, and net/http may still be reading it. If an answer is cut off, the request has failed, too. Only
// objects are not read here.
type repeatable struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t repeatable) RoundTrip(r *http.Request) (*http.Response, error) {
	sent := func() {}
	if r.Body != nil && r.Body != http.NoBody {
		body := &closing{ReadCloser: r.Body, closed: make(chan struct{})}
		r = r.Clone(r.Context())
		r.Body, r.GetBody = body, nil
		sent = func() { <-body.closed }
	}
	response, err := t.Transport.RoundTrip(r)
	if err == nil && response.StatusCode < http.StatusMultipleChoices && r.Method == http.MethodGet && !r.URL.Query().Has("list-type") {
		return response, nil
	}
	if err == nil {
		// The connection is closed after the answer if the service has not read the whole body.
		content, failed := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
		if err = errors.Join(failed, response.Body.Close()); err == nil {
			response.Body = io.NopCloser(bytes.NewReader(content))
		}
	}
	sent()
	if err != nil {
		return nil, err
	}
	return response, nil
}

// closing tells when a body was closed.
type closing struct {
	io.ReadCloser
	once   sync.Once
	closed chan struct{}
}

// Close implements io.Closer.
func (c *closing) Close() error {
	err := c.ReadCloser.Close()
	c.once.Do(func() { close(c.closed) })
	return err
}
