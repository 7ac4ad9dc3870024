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

// stallTime is the longest time without progress after a snapshot has begun.
const stallTimeout = time.Minute

// maxErrorBytes is how much of an error in plain text is read.
const maxErrorBytes = 4 << 10

// ErrStalled says that the server stopped sending in the middle of a snapshot for a minute.
var ErrStalled = errors.New("the transfer stalled")

// Snapshot is the response with an archive. If the connection ends before the archive is
// complete, Read returns an error and not io.EOF.
type Snapshot struct {
	io.Reader
	// Endpoint is the member that sends it.
	Endpoint string
	// Contents counts what is in the archive. It is nil if the response lacks the counts.
	Contents *kernel.Contents

	body   io.Closer
	cancel context.CancelCauseFunc
	stall  *time.Timer
}

// Close closes the connection if the archive has not been read to its end.
func (s *Snapshot) Close() error {
	s.stall.Stop()
	s.cancel(nil)
	return s.body.Close()
}

// Snapshot requests an archive of the whole state from the first endpoint that can send one.
// With stale, a member sends what it has, even without a leader.
//
// The client's timeout is for the beginning of the response. The rest takes as long as the size
// of the store requires. The caller must close the result.
func (c *Client) Snapshot(ctx context.Context, stale bool) (*Snapshot, error) {
	query := url.Values{}
	if stale {
		query.Set("stale", "true")
	}
	return first(ctx, c, func(endpoint string, timeout time.Duration) (*Snapshot, error) {
		return c.snapshotFrom(ctx, endpoint, query, timeout)
	})
}

func (c *Client) snapshotFrom(ctx context.Context, endpoint string, query url.Values, timeout time.Duration) (*Snapshot, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	late := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	response, err := c.start(ctx, http.MethodGet, endpoint+target("/v1/snapshot", query), body{})
	inTime := late.Stop()
	if err == nil && inTime && response.StatusCode == http.StatusOK {
		s := &Snapshot{Endpoint: endpoint, Contents: contentsOf(response.Header), body: response.Body, cancel: cancel}
		s.stall = time.AfterFunc(c.stall, func() { cancel(ErrStalled) })
		s.Reader = progress{ctx, response.Body, func() { s.stall.Reset(c.stall) }}
		return s, nil
	}
	defer cancel(nil)
	if err != nil {
		return nil, cmp.Or(plain(context.Cause(ctx)), err)
	}
	defer response.Body.Close()
	if !inTime {
		return nil, plain(context.DeadlineExceeded)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes))
	if err != nil {
		return nil, fmt.Errorf("truncated response: %w", plain(err))
	}
	message := strings.TrimSpace(string(text))
	if response.StatusCode/100 == 5 && message != "" && !strings.HasPrefix(message, "<") {
		// Drop the server's advice, because the command line adds its own.
		message, _, _ = strings.Cut(strings.TrimPrefix(message, fmt.Sprint(response.StatusCode, " ")), "; ")
		return nil, &StoreError{Status: response.StatusCode, Endpoint: endpoint, Message: message}
	}
	return nil, Response{Endpoint: endpoint, Status: response.StatusCode, Body: text}.unexpected()
}

// contentsOf returns what the head of an answer says about a snapshot, or nil.
func contentsOf(h http.Header) *kernel.Contents {
	var c kernel.Contents
	for name, count := range map[string]*uint64{"X-Holdfast-Nodes": &c.Nodes, "X-Holdfast-Secrets": &c.Secrets, "X-Holdfast-Access": &c.Access} {
		var err error
		if *count, err = strconv.ParseUint(h.Get(name), 10, 64); err != nil {
			return nil
		}
	}
	return &c
}

// progress calls made after each read that returns data, to reset the stall timeout.
type progress struct {
	ctx  context.Context
	r    io.Reader
	made func()
}

// Read implements io.Reader.
func (p progress) Read(b []byte) (int, error) {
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
