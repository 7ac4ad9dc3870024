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

// dialer connects through the operating system's network.
var dialer = net.Dialer{Timeout: stallTimeout}

// dialFunc opens a connection, like [net.Dialer.DialContext].
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// newTransport returns a transport that aborts stalled connections.
func newTransport(dial dialFunc) *http.Transport {
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		TLSHandshakeTimeout:   stallTimeout,
		ResponseHeaderTimeout: stallTimeout,
		IdleConnTimeout:       stallTimeout,
		MaxIdleConnsPerHost:   32, // for the concurrent reads of a listing
		// Leave compression to the minio library.
		DisableCompression: true,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallConn{Conn: c}, nil
		},
	}
}

// stallConn sets a new deadline before each read and write.
type stallConn struct{ net.Conn }

// Read implements io.Reader.
func (c stallConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// Write implements io.Writer. It also extends the read deadline, because net/http waits in Read while it sends a request.
func (c stallConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// maxResponseBytes is the maximum size of a response other than an object download. A listing contains up to 1000
// names.
const maxResponseBytes = 8 << 20

// retryTransport makes the minio library's retries safe, and extends them to truncated responses.
//
// A failed request returns only after net/http has closed the request body, because the library resends the body from
// the same buffer. Responses other than large downloads are read in full, so that a truncated response is reported
// as a failed request.
type retryTransport struct{ *http.Transport }

// RoundTrip implements http.RoundTripper. Except for large downloads, it buffers the response and waits until the
// request body has been closed, so that the caller can safely retry.
func (t retryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	awaitBodyClosed := func() {}
	if r.Body != nil && r.Body != http.NoBody {
		body := &notifyingBody{ReadCloser: r.Body, closed: make(chan struct{})}
		r = r.Clone(r.Context())
		r.Body = body
		r.GetBody = nil
		awaitBodyClosed = func() { <-body.closed }
	}
	response, err := t.Transport.RoundTrip(r)
	if err != nil {
		awaitBodyClosed()
		return nil, err
	}
	if isObjectContent(r, response) {
		return response, nil
	}

	// If the service responded without reading the whole request body, the connection is closed after the response.
	content, readErr := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	err = errors.Join(readErr, response.Body.Close())
	awaitBodyClosed()
	if err == nil {
		err = checkSuccess(r, response, content)
	}
	if err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(content))
	return response, nil
}

// notifyingBody is a request body that signals when it has been closed.
type notifyingBody struct {
	io.ReadCloser
	once   sync.Once
	closed chan struct{}
}

// Close implements io.Closer.
func (c *notifyingBody) Close() error {
	err := c.ReadCloser.Close()
	c.once.Do(func() { close(c.closed) })
	return err
}
