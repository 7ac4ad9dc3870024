package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
)

// Restore replaces the entire store with the size-byte archive in file, using the first reachable endpoint. If sent is
// not nil, it is called from another goroutine with the number of bytes sent so far.
//
// There is no timeout, because the duration depends on the size of the store. After an *UnknownOutcomeError the store
// may have been replaced; after any other error it is unchanged.
func (c *Client) Restore(ctx context.Context, file io.ReaderAt, size int64, sent func(int64)) error {
	content := body{
		mediaType: "application/octet-stream",
		size:      size,
		open:      func() io.Reader { return &counted{r: io.NewSectionReader(file, 0, size), sent: sent} },
	}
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

// counted is a reader that reports the number of bytes read so far.
type counted struct {
	r    io.Reader
	n    int64
	sent func(int64)
}

// Read implements io.Reader.
func (c *counted) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	if c.sent != nil {
		c.sent(c.n)
	}
	return n, err
}
