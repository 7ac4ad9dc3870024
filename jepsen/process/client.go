package process

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"holdfast/internal/client"
)

// Client sends administrative requests to nodes. The zero value connects directly and does not authenticate.
type Client struct {
	// Dial connects to an address, including the TLS handshake if the address requires one.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Authorization is the value of the Authorization header.
	Authorization string
}

// Request sends a request on a new connection and returns the response body. body is nil, bytes, or a value to encode
// as JSON. The response is also decoded into result unless that is nil. A status of 300 or above is an error.
func (c Client) Request(
	ctx context.Context, timeout time.Duration, method, url string, body, result any,
) (content []byte, err error) {
	content, raw := body.([]byte)
	if !raw && body != nil {
		if content, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if c.Authorization != "" {
		req.Header.Set("Authorization", c.Authorization)
	}
	transport := &http.Transport{DisableKeepAlives: true}
	if c.Dial != nil {
		transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, timeout) // net/http lets a dial outlive its request
			defer cancel()
			return c.Dial(ctx, addr)
		}
		transport.DialTLSContext = transport.DialContext
	}
	resp, err := (&http.Client{Timeout: timeout, Transport: transport}).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	content, err = io.ReadAll(resp.Body)
	switch {
	case err == nil && resp.StatusCode >= http.StatusMultipleChoices:
		err = fmt.Errorf("%s %s: status %d: %.300s", method, url, resp.StatusCode, bytes.TrimSpace(content))
	case err == nil && result != nil:
		err = json.Unmarshal(content, result)
	}
	return content, err
}

const fetchTimeout = 2 * time.Second

// Fetch sends a GET request on a new connection, so that it never reuses a connection to a killed member.
func Fetch(ctx context.Context, url string) (body []byte, status int, err error) {
	u, err := client.ParseURL(url)
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	c := client.ForURL(u, fetchTimeout)
	defer c.Close()
	r, err := c.Do(ctx, http.MethodGet, u.RequestURI(), nil)
	if err != nil {
		return nil, 0, fmt.Errorf("query %s: %w", url, err)
	}
	return r.Body, r.Status, nil
}
