package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

// SentenceError is an error response of Antfly's API: a sentence that says what to do.
type SentenceError struct {
	Status int
	Text   string
}

// Error implements error.
func (e *SentenceError) Error() string { return e.Text }

// ErrNotUTF8 says that a request cannot be sent as it is. JSON would change it.
var ErrNotUTF8 = errors.New("not UTF-8")

// encode returns a request as JSON.
func encode(request any) ([]byte, error) {
	if text := fmt.Sprintf("%v", request); !utf8.ValidString(text) { // it has all strings, as they are
		return nil, ErrNotUTF8
	}
	content, err := json.Marshal(request)
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	return content, nil
}

// Antfly sends a request of Antfly's API; see send for the choice of the endpoint. path is already escaped,
// and body is sent as JSON. It returns the body of the response.
func (c *Client) Antfly(ctx context.Context, method, path string, body any) ([]byte, error) {
	ctx, cancel := c.limit(ctx, method)
	defer cancel()
	return c.AntflyLong(ctx, method, path, nil, body)
}

// AntflyLong is Antfly for requests that take long: it waits for the response until ctx ends.
func (c *Client) AntflyLong(ctx context.Context, method, path string, query url.Values, body any) ([]byte, error) {
	target := "/api/v1" + path
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	status, answer, err := c.sendJSON(ctx, method, target, body)
	if err != nil || status/100 == 2 {
		return answer, err
	}
	var refusal struct{ Error string }
	if json.Unmarshal(answer, &refusal) != nil || refusal.Error == "" {
		refusal.Error = unexpected(status, answer)
	}
	return nil, &SentenceError{status, refusal.Error}
}

func unexpected(status int, answer []byte) string {
	return fmt.Sprintf("unexpected response with status %d: %.*q", status, snippetBytes, answer)
}

// sendJSON is send with a JSON body.
func (c *Client) sendJSON(ctx context.Context, method, target string, request any) (status int, answer []byte, err error) {
	content, err := encode(request)
	if err != nil {
		return 0, nil, err
	}
	return c.send(ctx, method, target, body{"application/json", string(content)})
}

// limit applies the timeout of a management request.
func (c *Client) limit(ctx context.Context, method string) (context.Context, context.CancelFunc) {
	if method == http.MethodGet {
		return context.WithTimeout(ctx, c.timeout)
	}
	return context.WithTimeout(ctx, c.SlowTimeout)
}

// send sends a management request to one endpoint after another until one serves it, and returns the response. That
// endpoint becomes the first. Reads share the time until the deadline of ctx. A write is only sent again if it was
// certainly not applied: without a connection, or after status 503. Otherwise the error is an *UnknownOutcomeError.
func (c *Client) send(ctx context.Context, method, target string, content body) (status int, answer []byte, err error) {
	var failed []Attempt
	responder := -1
	for i, endpoint := range c.endpoints {
		attempt, cancel := ctx, func() {}
		if deadline, ok := ctx.Deadline(); ok && method == http.MethodGet {
			attempt, cancel = context.WithTimeout(ctx, time.Until(deadline)/time.Duration(len(c.endpoints)-i))
		}
		code, text, err := c.sendTo(attempt, method, endpoint, target, content)
		cancel()
		if _, unknown := errors.AsType[*UnknownOutcomeError](err); unknown {
			return 0, nil, err
		}
		if err != nil {
			failed = append(failed, Attempt{endpoint, err})
		} else if status, answer, responder = code, text, i; status != http.StatusServiceUnavailable {
			break
		}
		if ctx.Err() != nil {
			break
		}
	}
	if responder < 0 {
		return 0, nil, &UnreachableError{Attempts: failed}
	}
	c.endpoints = slices.Concat(c.endpoints[responder:], c.endpoints[:responder])
	return status, answer, nil
}

func (c *Client) sendTo(ctx context.Context, method, endpoint, target string, content body) (status int, answer []byte, err error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	request, err := http.NewRequestWithContext(ctx, method, endpoint+target, strings.NewReader(content.text))
	if err != nil {
		return 0, nil, fmt.Errorf("create request: %w", err)
	}
	if content.mediaType != "" {
		request.Header.Set("Content-Type", content.mediaType)
	}
	response, err := c.http.Do(request)
	if err = plain(err); err == nil {
		defer response.Body.Close()
		status = response.StatusCode
		answer, err = readBody(response, endpoint)
	}
	if err != nil && method != http.MethodGet && connected.Load() && !WantsCertificate(err) {
		err = &UnknownOutcomeError{Endpoint: endpoint, Err: err}
	}
	return status, answer, err
}
