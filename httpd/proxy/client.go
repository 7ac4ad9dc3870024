package proxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/transport/fair"
)

// Errors of Client.Do.
var (
	// ErrNoMember means that no member has accepted the request: nothing was done, and it may be
	// sent again.
	ErrNoMember = errors.New("no member is available: the request was not processed")
	// ErrClearText wraps ErrNoMember. It is returned for a request that arrived over TLS if no member serves TLS.
	ErrClearText = fmt.Errorf("%w: a request received over TLS cannot be forwarded unencrypted; add an https:// URL to the members' --advertise-client-urls",
		ErrNoMember)
	// ErrNoResponse means that a member has received the request, but its response is not known. Only
	// a read may be sent again.
	ErrNoResponse = errors.New("no response from the member that received the request")
)

const (
	// dialTimeout limits the time for opening a connection.
	dialTimeout = time.Second
	// retryMemberAfter is how long a member is not dialed after it was unreachable.
	retryMemberAfter = 50 * time.Millisecond
	// maxIdle limits the idle connections. Each is kept for idleTime, which is shorter than the server's idle timeout.
	maxIdle  = 64
	idleTime = 30 * time.Second
	// maxReason limits how many bytes of a rejection's body are read.
	maxReason = 256
)

// Config configures a Client. All fields are required.
type Config struct {
	Networks Networks
	// MaxRequests limits the inflight requests, and so the connections. Further requests wait.
	MaxRequests int
	// MaxPerOrigin limits the requests with the same Origin, so that slow readers leave slots for other clients.
	// Further ones fail with ErrNoMember.
	MaxPerOrigin int
	// ResponseHeaderTimeout limits the wait for a member's response headers, unless the request sets KeepWaiting.
	// PieceTimeout applies to each read of the body.
	ResponseHeaderTimeout, PieceTimeout time.Duration
}

// Client sends requests to members. Its methods may be called concurrently.
type Client struct {
	cfg   Config
	slots chan struct{} // one for each inflight request

	mu      sync.Mutex
	closed  bool
	origins fair.Shares[struct{}] // inflight and waiting requests
	last    string                // the member that responded most recently
	// failed holds the members that are tried last, each with the earliest time at which it may be dialed again. Only a
	// failed dial sets a time, because rejections, closed connections and timeouts could be caused by a single bad
	// request.
	failed map[string]time.Time
	open   []*conn // all connections, in dial order
	idle   []*conn // idle connections, longest idle first
}

// New returns a Client. Close must be called to release its connections.
func New(cfg Config) *Client {
	return &Client{cfg: cfg, slots: make(chan struct{}, cfg.MaxRequests), failed: map[string]time.Time{}}
}

// Inflight returns the number of inflight requests, at most Config.MaxRequests.
func (p *Client) Inflight() int { return len(p.slots) }

// Close closes all connections. Inflight requests fail.
func (p *Client) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, c := range p.open {
		_ = c.Conn.Close()
	}
}

// Do sends a request to the first member that accepts it, and returns the response. members holds client URLs; the
// member that responded most recently is tried first. The response body is streamed, and the caller must close it.
//
// Do returns ErrNoMember if no member accepted the request, and ErrNoResponse if one accepted it but did not respond.
func (p *Client) Do(ctx context.Context, members []string, r *Request) (*http.Response, error) {
	members, err := r.Targets(members)
	if err != nil {
		return nil, err
	}
	release := p.acquire(ctx, fair.Client{Host: r.Origin})
	if release == nil {
		return nil, fmt.Errorf("%w (too many requests in progress)", ErrNoMember)
	}
	why := errors.New("no other members are known")
	for _, member := range p.inOrder(members) {
		if errors.Is(ctx.Err(), context.Canceled) {
			why = ctx.Err()
			break
		}
		resp, err := p.send(ctx, member, r)
		p.recordResult(member, r, err)
		if err == nil {
			resp.Body = &slotBody{ReadCloser: resp.Body, release: release}
			return resp, nil
		}
		if errors.Is(err, ErrNoResponse) && !r.reads() {
			release()
			return nil, err
		}
		why = err
	}
	release()
	return nil, fmt.Errorf("%w (%w)", ErrNoMember, why)
}

// acquire waits for a request slot and returns a function that releases it. It returns nil if the client has reached
// MaxPerOrigin or ctx is done.
func (p *Client) acquire(ctx context.Context, from fair.Client) (release func()) {
	p.mu.Lock()
	if p.origins.Held(from) >= p.cfg.MaxPerOrigin {
		p.mu.Unlock()
		return nil
	}
	share := p.origins.Add(from, struct{}{}, 1)
	p.mu.Unlock()
	forget := func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.origins.Remove(share)
	}
	select {
	case p.slots <- struct{}{}:
		return func() { forget(); <-p.slots }
	case <-ctx.Done():
		forget()
		return nil
	}
}

// inOrder sorts failed members last. Within each group, the member that responded most recently comes first.
func (p *Client) inOrder(members []string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	rank := func(member string) (n int) {
		if _, failed := p.failed[member]; failed {
			n = 2
		}
		if member != p.last {
			n++
		}
		return n
	}
	members = slices.Clone(members)
	slices.SortStableFunc(members, func(a, b string) int { return rank(a) - rank(b) })
	return members
}

// mayDial reports whether a member may be dialed now. If many requests wait for a member that was
// unreachable, only one of them tries it again.
func (p *Client) mayDial(member string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	again := p.failed[member]
	now := time.Now()
	if now.Before(again) {
		return false
	}
	if !again.IsZero() {
		p.failed[member] = now.Add(retryMemberAfter)
	}
	return true
}

func (p *Client) recordDial(member string, unreachable bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if unreachable {
		p.failed[member] = time.Now().Add(retryMemberAfter)
	} else if _, failed := p.failed[member]; failed {
		p.failed[member] = time.Time{}
	}
}

// recordResult records whether a member responded or timed out. A member that times out may be frozen.
func (p *Client) recordResult(member string, r *Request, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.last = member
		delete(p.failed, member)
	case r.KeepWaiting == nil && errors.Is(err, ErrNoResponse) && errors.Is(err, os.ErrDeadlineExceeded):
		p.failed[member] = time.Time{}
	}
}

// send sends a request to one member and reads the response headers. ErrNoResponse means that the member received the
// request. After any other error, the request was not executed.
func (p *Client) send(ctx context.Context, member string, r *Request) (*http.Response, error) {
	c, err := p.connect(ctx, member)
	if err != nil {
		return nil, err
	}
	resp, err := c.exchange(r)
	if err != nil {
		c.close()
		return nil, fmt.Errorf("proxy to %s: %w", member, err)
	}
	if resp.Header.Get(MarkHeader) != "" {
		why, _ := io.ReadAll(io.LimitReader(resp.Body, maxReason))
		_ = resp.Body.Close()
		return nil, fmt.Errorf("proxy to %s: %s", member, bytes.TrimSpace(why))
	}
	return resp, nil
}

// slotBody is the body of a response. Close frees the slot of its request.
type slotBody struct {
	io.ReadCloser
	once    sync.Once
	release func()
}

// Close implements io.Closer.
func (b *slotBody) Close() error {
	err := b.ReadCloser.Close()
	b.once.Do(b.release)
	return err
}
