package bucket

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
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
		DisableCompression:    true,
		TLSClientConfig:       &tls.Config{},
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

// checkedTransport reads responses other than large downloads in full, so that the SDK retries a truncated or invalid one like
// any other failed request.
type checkedTransport struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(r)
	if err != nil || isObjectContent(r, response) {
		return response, err
	}
	content, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err = errors.Join(err, response.Body.Close()); err == nil {
		err = checkResponse(r, response, content)
	}
	if err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(content))
	return response, nil
}
