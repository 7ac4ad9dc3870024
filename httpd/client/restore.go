package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
)

// Restore replaces the whole store by the archive in file, which has size bytes. It asks the first
// endpoint that can be reached. sent, if not nil, is called with the number of bytes that were sent so
// far, from another goroutine.
//
// There is no timeout: a restore takes as long as the size of the store requires. After an
// *UnknownOutcomeError the store may have been replaced, after all other errors it has not.
func (c *Client) Restore(ctx context.Context, file io.ReadSeeker, size int64, sent func(int64)) error {
	var failed []Attempt
	for _, endpoint := range c.endpoints {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return fmt.Errorf("read the archive: %w", err)
		}
		connected, err := c.restoreAt(ctx, endpoint, &counted{r: file, sent: sent}, size)
		if err == nil || connected {
			return err
		}
		failed = append(failed, Attempt{endpoint, err})
	}
	return &UnreachableError{Attempts: failed}
}

func (c *Client) restoreAt(ctx context.Context, endpoint string, file io.Reader, size int64) (connected bool, err error) {
	var got atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { got.Store(true) }})
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, endpoint+"/v1/snapshot", io.NopCloser(file))
	if err != nil {
		return false, fmt.Errorf("create request: %w", err)
	}
	request.ContentLength = size
	request.Header.Set("Content-Type", "application/octet-stream")
	response, err := c.http.Do(request)
	if err != nil {
		if err = plain(err); got.Load() {
			err = &UnknownOutcomeError{Endpoint: endpoint, Err: err}
		}
		return got.Load(), err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes))
	message := strings.TrimSpace(string(text))
	switch {
	case response.StatusCode == http.StatusOK:
		return true, nil
	case response.StatusCode == http.StatusInternalServerError:
		return true, &UnknownOutcomeError{Endpoint: endpoint, Err: errors.New(message)}
	case err != nil || message == "" || strings.HasPrefix(message, "<"):
		return true, foreign(endpoint, response.StatusCode, text)
	}
	return true, &StoreError{Status: response.StatusCode, Endpoint: endpoint, Message: message}
}

// counted reports how much was read.
type counted struct {
	r    io.Reader
	n    int64
	sent func(int64)
}

// Read implements io.Reader.
func (c *counted) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	if c.n += int64(n); c.sent != nil {
		c.sent(c.n)
	}
	return n, err
}
