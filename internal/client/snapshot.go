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

// snapshotFrom starts a download from one endpoint. The timeout applies only to the response headers. After that, the
// download is canceled if it stalls.
func (c *Client) snapshotFrom(
	ctx context.Context, endpoint string, query url.Values, timeout time.Duration,
) (*Snapshot, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	headerTimer := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	response, err := c.start(ctx, http.MethodGet, endpoint+target("/v1/snapshot", query), body{})
	inTime := headerTimer.Stop()
	if err == nil && inTime && response.StatusCode == http.StatusOK {
		snapshot := &Snapshot{
			Endpoint: endpoint,
			body:     response.Body,
			cancel:   cancel,
			stall:    time.AfterFunc(c.stallTimeout, func() { cancel(ErrStalled) }),
		}
		resetStallTimer := func() { snapshot.stall.Reset(c.stallTimeout) }
		snapshot.Reader = progressReader{ctx: ctx, r: response.Body, onProgress: resetStallTimer}
		return snapshot, nil
	}

	defer cancel(nil)
	if err != nil {
		// If the request was canceled, the cause says more than the transport's error.
		return nil, cmp.Or(withoutURL(context.Cause(ctx)), err)
	}
	defer response.Body.Close()
	if !inTime {
		return nil, withoutURL(context.DeadlineExceeded)
	}
	return nil, readSnapshotError(response, endpoint)
}

// readSnapshotError returns the error that a failed snapshot request reports in its body.
func readSnapshotError(response *http.Response, endpoint string) error {
	text, err := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes))
	if err != nil {
		return fmt.Errorf("truncated response: %w", withoutURL(err))
	}
	message := strings.TrimSpace(string(text))
	if !isServerError(response.StatusCode) || !isPlainText(message) {
		return Response{Endpoint: endpoint, Status: response.StatusCode, Body: text}.protocolError()
	}

	// The message has the form "STATUS reason; advice". Keep only the reason: the command line adds its own advice.
	message = strings.TrimPrefix(message, strconv.Itoa(response.StatusCode)+" ")
	reason, _, _ := strings.Cut(message, "; ")
	return &StoreError{Status: response.StatusCode, Endpoint: endpoint, Message: reason}
}

// isPlainText reports whether the body of an error is a message, rather than empty or the HTML page of a proxy.
func isPlainText(message string) bool { return message != "" && !strings.HasPrefix(message, "<") }

// progressReader is a reader that calls onProgress after each read that returns data.
type progressReader struct {
	ctx        context.Context
	r          io.Reader
	onProgress func()
}

// Read implements io.Reader.
func (p progressReader) Read(b []byte) (int, error) {
	n, err := p.r.Read(b)
	if n > 0 {
		p.onProgress()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		// If the download was canceled, report why, such as ErrStalled.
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
	resp, err := c.failover(ctx, http.MethodPut, "/v1/snapshot", content, neverRetry)
	if err != nil {
		return err
	}
	if resp.Status == http.StatusOK {
		return nil
	}
	text := resp.Body
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes]
	}
	message := strings.TrimSpace(string(text))
	switch {
	case resp.Status == http.StatusInternalServerError:
		return &UnknownOutcomeError{Endpoint: resp.Endpoint, Err: errors.New(message)}
	case !isPlainText(message):
		return resp.protocolError()
	}
	return &StoreError{Status: resp.Status, Endpoint: resp.Endpoint, Message: message}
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
