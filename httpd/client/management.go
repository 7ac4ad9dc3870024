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

// Antfly sends a request of Antfly's API; see [Client.Do] for the choice of the endpoint. path is already escaped,
// and body is sent as JSON. It returns the body of the response.
func (c *Client) Antfly(ctx context.Context, method, path string, body any) ([]byte, error) {
	ctx, cancel := c.limit(ctx, method)
	defer cancel()
	return c.AntflyLong(ctx, method, path, nil, body)
}

// AntflyLong is like Antfly, but waits for the response until ctx ends.
func (c *Client) AntflyLong(ctx context.Context, method, path string, query url.Values, body any) ([]byte, error) {
	r, err := c.Do(ctx, method, "/api/v1"+path+target("", query), body)
	if err != nil || r.Status/100 == 2 {
		return r.Body, err
	}
	var failure struct{ Error string }
	_ = json.Unmarshal(r.Body, &failure) // apiError shows any other body
	return nil, r.apiError(failure.Error)
}

// Consul sends a request of Consul's API and returns the body of the response. path is already escaped. See [Client.Do].
func (c *Client) Consul(ctx context.Context, method, path string, query url.Values) ([]byte, error) {
	ctx, cancel := c.limit(ctx, method)
	defer cancel()
	r, err := c.Do(ctx, method, path+target("", query), nil)
	if err == nil && r.Status != http.StatusOK {
		return nil, &APIError{r.Status, fmt.Sprintf("Unexpected response code: %d (%s)", r.Status, strings.TrimSpace(string(r.Body)))}
	}
	return r.Body, err
}

// limit applies the timeout of a management request.
func (c *Client) limit(ctx context.Context, method string) (context.Context, context.CancelFunc) {
	if method == http.MethodGet {
		return context.WithTimeout(ctx, c.timeout)
	}
	return context.WithTimeout(ctx, c.SlowTimeout)
}

// Do sends a request to one endpoint after another until one serves it, and returns the response, whatever its status. That
// endpoint becomes the first. target is the escaped path with the query, and request is sent as JSON unless it is nil. Only ctx
// limits the time. A write is repeated only if it was certainly not applied: without a connection, or after status 503. If its
// response is lost, the error is an *UnknownOutcomeError.
func (c *Client) Do(ctx context.Context, method, target string, request any) (Response, error) {
	content, err := jsonBody(request)
	if err != nil {
		return Response{}, err
	}
	r, err := c.failover(ctx, method, target, content, func(Response) bool { return true })
	if i := slices.Index(c.endpoints, r.Endpoint); i > 0 {
		c.endpoints = slices.Concat(c.endpoints[i:], c.endpoints[:i])
	}
	return r, err
}

// apiError returns an *APIError with the message of the server, or with the start of the body if there is none.
func (r Response) apiError(message string) error {
	return &APIError{r.Status, cmp.Or(message, fmt.Sprintf("unexpected response with status %d: %.*q", r.Status, snippetBytes, r.Body))}
}
