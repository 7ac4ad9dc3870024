package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
)

// Restore replaces the whole store by the archive in file, which has size bytes. It asks the first
// endpoint that can be reached. sent, if not nil, is called with the number of bytes that were sent so
// far, from another goroutine.
//
// There is no timeout: a restore takes as long as the size of the store requires. After an
// *UnknownOutcomeError the store may have been replaced, after all other errors it has not.
func (c *Client) Restore(ctx context.Context, file io.ReaderAt, size int64, sent func(int64)) error {
	content := body{"application/octet-stream", size, func() io.Reader { return &counted{r: io.NewSectionReader(file, 0, size), sent: sent} }}
	r, err := c.failover(ctx, http.MethodPut, "/v1/snapshot", content, func(Response) bool { return false })
	message := strings.TrimSpace(string(r.Body[:min(len(r.Body), maxErrorBytes)]))
	switch {
	case err != nil || r.Status == http.StatusOK:
		return err
	case r.Status == http.StatusInternalServerError:
		return &UnknownOutcomeError{Endpoint: r.Endpoint, Err: errors.New(message)}
	case message == "" || strings.HasPrefix(message, "<"):
		return r.unexpected()
	}
	return &StoreError{Status: r.Status, Endpoint: r.Endpoint, Message: message}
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
