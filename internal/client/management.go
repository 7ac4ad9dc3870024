package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Antfly sends an Antfly API request and returns the response body. path must already be escaped, and body is sent as
// JSON. See [Client.Do] for endpoint selection.
func (c *Client) Antfly(ctx context.Context, method, path string, body any) ([]byte, error) {
	ctx, cancel := c.withManagementTimeout(ctx, method)
	defer cancel()
	return c.AntflyLong(ctx, method, path, nil, body)
}

// AntflyLong is like Antfly, but waits for the response until ctx is done.
func (c *Client) AntflyLong(ctx context.Context, method, path string, query url.Values, body any) ([]byte, error) {
	r, err := c.Do(ctx, method, "/api/v1"+path+target("", query), body)
	if err != nil || isSuccess(r.Status) {
		return r.Body, err
	}
	var failure struct{ Error string }
	_ = json.Unmarshal(r.Body, &failure) // on failure, apiError reports the raw body
	return nil, r.apiError(failure.Error)
}

// Consul sends a Consul API request and returns the response body. path must already be escaped. See [Client.Do].
func (c *Client) Consul(ctx context.Context, method, path string, query url.Values) ([]byte, error) {
	ctx, cancel := c.withManagementTimeout(ctx, method)
	defer cancel()
	resp, err := c.Do(ctx, method, path+target("", query), nil)
	if err == nil && resp.Status != http.StatusOK {
		return nil, &APIError{
			Status: resp.Status,
			Text:   fmt.Sprintf("Unexpected response code: %d (%s)", resp.Status, strings.TrimSpace(string(resp.Body))),
		}
	}
	return resp.Body, err
}

// withManagementTimeout returns a context with the timeout for a management request: the client's timeout for a GET,
// and SlowTimeout otherwise.
func (c *Client) withManagementTimeout(ctx context.Context, method string) (context.Context, context.CancelFunc) {
	if method == http.MethodGet {
		return context.WithTimeout(ctx, c.timeout)
	}
	return context.WithTimeout(ctx, c.SlowTimeout)
}

// Do tries the endpoints in turn until one serves the request, and returns the response, whatever its status. That
// endpoint is tried first next time. target is the escaped path and query; request, if not nil, is sent as JSON. Only
// ctx bounds the call. A write is retried only if it cannot have been applied, that is, after a connection failure or
// status 503. If its response is lost, the error is an *UnknownOutcomeError.
func (c *Client) Do(ctx context.Context, method, target string, request any) (Response, error) {
	content, err := jsonBody(request)
	if err != nil {
		return Response{}, err
	}
	alwaysRetry := func(Response) bool { return true }
	resp, err := c.failover(ctx, method, target, content, alwaysRetry)
	if resp.Status == http.StatusBadRequest && IsTLSRequired(resp.protocolError()) { // not a response of the API
		return resp, resp.protocolError()
	}

	// Rotate the endpoints, so that the one that responded comes first.
	if i := slices.Index(c.endpoints, resp.Endpoint); i > 0 {
		c.endpoints = slices.Concat(c.endpoints[i:], c.endpoints[:i])
	}
	return resp, err
}

// apiError returns an *APIError with the server's message, or with the start of the body if message is empty.
func (r Response) apiError(message string) error {
	return &APIError{
		Status: r.Status,
		Text:   cmp.Or(message, fmt.Sprintf("unexpected response with status %d: %.*q", r.Status, snippetBytes, r.Body)),
	}
}
