package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holdfast/kernel"
)

// stallTimeout is how long a snapshot download can go without progress.
const stallTimeout = time.Minute

// maxErrorBytes is the maximum number of bytes read from a plain-text error.
const maxErrorBytes = 4 << 10

// ErrStalled is returned when a snapshot download receives no data for a minute.
var ErrStalled = errors.New("the transfer stalled")

// Snapshot is an archive that is being downloaded. If the connection closes before the archive is complete, Read
// returns an error other than io.EOF.
type Snapshot struct {
	io.Reader
	// Endpoint is the member that is sending the archive.
	Endpoint string
	// Contents holds the archive's object counts. It is nil if the response omits them.
	Contents *kernel.Contents

	body   io.Closer
	cancel context.CancelCauseFunc
	stall  *time.Timer
}

// Close releases the download, closing the connection if the archive was not fully read.
func (s *Snapshot) Close() error {
	s.stall.Stop()
	s.cancel(nil)
	return s.body.Close()
}

// Snapshot requests an archive of the entire state from the first endpoint that can provide one. If stale is true, the
// member sends its local state, even without a leader.
//
// The client's timeout applies only to the response headers, because the transfer time depends on the size of the
// store. The caller must close the result.
func (c *Client) Snapshot(ctx context.Context, stale bool) (*Snapshot, error) {
	query := url.Values{}
	if stale {
		query.Set("stale", "true")
	}
	return tryEndpoints(ctx, c, func(endpoint string, timeout time.Duration) (*Snapshot, error) {
		return c.snapshotFrom(ctx, endpoint, query, timeout)
	})
}

func (c *Client) snapshotFrom(
	ctx context.Context, endpoint string, query url.Values, timeout time.Duration,
) (*Snapshot, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	late := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	response, err := c.start(ctx, http.MethodGet, endpoint+target("/v1/snapshot", query), body{})
	inTime := late.Stop()
	if err == nil && inTime && response.StatusCode == http.StatusOK {
		s := &Snapshot{Endpoint: endpoint, Contents: contentsOf(response.Header), body: response.Body, cancel: cancel}
		s.stall = time.AfterFunc(c.stallTimeout, func() { cancel(ErrStalled) })
		s.Reader = progressReader{ctx: ctx, r: response.Body, made: func() { s.stall.Reset(c.stallTimeout) }}
		return s, nil
	}
	defer cancel(nil)
	if err != nil {
		return nil, cmp.Or(withoutURL(context.Cause(ctx)), err)
	}
	defer response.Body.Close()
	if !inTime {
		return nil, withoutURL(context.DeadlineExceeded)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes))
	if err != nil {
		return nil, fmt.Errorf("truncated response: %w", withoutURL(err))
	}
	message := strings.TrimSpace(string(text))
	if isServerError(response.StatusCode) && isPlainText(message) {
		message = strings.TrimPrefix(message, strconv.Itoa(response.StatusCode)+" ")
		// Drop the server's advice, because the command line adds its own.
		message, _, _ = strings.Cut(message, "; ")
		return nil, &StoreError{Status: response.StatusCode, Endpoint: endpoint, Message: message}
	}
	return nil, Response{Endpoint: endpoint, Status: response.StatusCode, Body: text}.protocolError()
}

// isPlainText reports whether the body of an error is a message, rather than empty or the HTML page of a proxy.
func isPlainText(message string) bool { return message != "" && !strings.HasPrefix(message, "<") }

// contentsOf returns the object counts in a snapshot's response headers, or nil if any is missing.
func contentsOf(h http.Header) *kernel.Contents {
	var c kernel.Contents
	for name, count := range map[string]*uint64{
		"X-Holdfast-Nodes":   &c.Nodes,
		"X-Holdfast-Secrets": &c.Secrets,
		"X-Holdfast-Access":  &c.Access,
	} {
		var err error
		if *count, err = strconv.ParseUint(h.Get(name), 10, 64); err != nil {
			return nil
		}
	}
	return &c
}

// progressReader is a reader that calls its made function after each read that returns data, to reset the stall timeout.
type progressReader struct {
	ctx  context.Context
	r    io.Reader
	made func()
}

// Read implements io.Reader.
func (p progressReader) Read(b []byte) (int, error) {
	n, err := p.r.Read(b)
	if n > 0 {
		p.made()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		if cause := context.Cause(p.ctx); cause != nil {
			err = cause
		}
	}
	return n, err
}

// Restore replaces the entire store with the size-byte archive in file, using the first reachable endpoint. If sent is
// not nil, it is called from another goroutine with the number of bytes sent so far.
//
// There is no timeout, because the duration depends on the size of the store. After an *UnknownOutcomeError the store
// may have been replaced; after any other error it is unchanged.
func (c *Client) Restore(ctx context.Context, file io.ReaderAt, size int64, sent func(int64)) error {
	content := body{
		mediaType: "application/octet-stream",
		size:      size,
		open:      func() io.Reader { return &countingReader{r: io.NewSectionReader(file, 0, size), sent: sent} },
	}
	// A 503 response is final: the archive is not sent again to the next endpoint.
	neverRetry := func(Response) bool { return false }
	r, err := c.failover(ctx, http.MethodPut, "/v1/snapshot", content, neverRetry)
	if err != nil {
		return err
	}
	if r.Status == http.StatusOK {
		return nil
	}
	text := r.Body
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes]
	}
	message := strings.TrimSpace(string(text))
	switch {
	case r.Status == http.StatusInternalServerError:
		return &UnknownOutcomeError{Endpoint: r.Endpoint, Err: errors.New(message)}
	case !isPlainText(message):
		return r.protocolError()
	}
	return &StoreError{Status: r.Status, Endpoint: r.Endpoint, Message: message}
}

// countingReader is a reader that reports the number of bytes read so far.
type countingReader struct {
	r    io.Reader
	n    int64
	sent func(int64)
}

// Read implements io.Reader.
func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	if c.sent != nil {
		c.sent(c.n)
	}
	return n, err
}
