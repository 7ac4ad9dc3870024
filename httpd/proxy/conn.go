package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"time"
)

// conn is a connection to a member. It carries one request at a time.
type conn struct {
	net.Conn
	client *Client
	member string // the member's client URL
	in     *bufio.Reader
	// watchDone is closed when watchForClose has returned. Its result is in err.
	watchDone chan struct{}
	err       error
}

var errClosed = errors.New("the proxy client is closed")

// connect returns a connection to a member: an idle one that the member has not closed, or a new one.
func (p *Client) connect(ctx context.Context, member string) (*conn, error) {
	for {
		c := p.popIdle(member)
		if c == nil {
			return p.dial(ctx, member)
		}
		if c.stopWatching() {
			return c, nil
		}
		c.close()
	}
}

func (p *Client) dial(ctx context.Context, member string) (*conn, error) {
	if !p.mayDial(member) {
		return nil, fmt.Errorf("%s was recently unreachable", member)
	}
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	nc, err := p.cfg.Networks.Dial(dialing, member)
	// A dial that is canceled with its request does not indicate a member failure. The dial can observe the deadline
	// before ctx does.
	end, limited := ctx.Deadline()
	p.recordDial(member, err != nil && ctx.Err() == nil && (!limited || time.Now().Before(end)))
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: nc, client: p, member: member, in: bufio.NewReader(nc)}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		_ = nc.Close()
		return nil, errClosed
	}
	p.open = append(p.open, c)
	return c, nil
}

func (p *Client) popIdle(member string) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, c := range slices.Backward(p.idle) {
		if c.member == member {
			p.idle = slices.Delete(p.idle, i, i+1)
			return c
		}
	}
	return nil
}

// release returns a connection to the idle pool, or closes it if the pool is full.
func (c *conn) release() {
	c.watchDone = make(chan struct{})
	p := c.client
	usable := c.SetReadDeadline(time.Now().Add(idleTime)) == nil
	p.mu.Lock()
	if usable = usable && !p.closed && len(p.idle) < maxIdle; usable {
		p.idle = append(p.idle, c)
	}
	p.mu.Unlock()
	if !usable {
		c.close()
		return
	}
	go c.watchForClose()
}

// watchForClose reads from an idle connection to detect when the member closes it. Sending a write on a closed
// connection would needlessly make its outcome unknown.
func (c *conn) watchForClose() {
	defer close(c.watchDone)
	_, c.err = c.in.Peek(1)
	p := c.client
	p.mu.Lock()
	i := slices.Index(p.idle, c)
	if i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	p.mu.Unlock()
	if i >= 0 { // still in the idle pool
		c.close()
	}
}

// stopWatching makes watchForClose return. It reports whether the connection can be used.
func (c *conn) stopWatching() bool {
	if c.SetReadDeadline(time.Unix(1, 0)) != nil {
		return false
	}
	<-c.watchDone
	return errors.Is(c.err, os.ErrDeadlineExceeded)
}

func (c *conn) close() {
	_ = c.Conn.Close()
	c.client.mu.Lock()
	if i := slices.Index(c.client.open, c); i >= 0 {
		c.client.open = slices.Delete(c.client.open, i, i+1)
	}
	c.client.mu.Unlock()
}

// exchange sends a request and reads the response headers.
func (c *conn) exchange(r *Request) (*http.Response, error) {
	if err := c.SetDeadline(time.Now().Add(c.client.cfg.PieceTimeout)); err != nil {
		return nil, err
	}
	wire := r.append(nil)
	if n, err := c.Write(wire); err != nil && n < len(wire) {
		return nil, err // a member does not execute an incomplete request
	}
	if err := c.awaitResponse(r); err != nil {
		return nil, fmt.Errorf("%w (%w)", ErrNoResponse, err)
	}
	resp, err := http.ReadResponse(c.in, &http.Request{Method: string(r.Header.Method())})
	if err != nil {
		return nil, fmt.Errorf("%w (%w)", ErrNoResponse, err)
	}
	resp.Body = &responseBody{from: resp.Body, conn: c, last: resp.Close}
	return resp, nil
}

const keepWaitingInterval = 250 * time.Millisecond

// awaitResponse sets the deadline for the response headers. For a request without a timeout, it first waits for the
// first byte.
func (c *conn) awaitResponse(r *Request) error {
	if r.KeepWaiting == nil {
		return c.SetReadDeadline(time.Now().Add(c.client.cfg.ResponseHeaderTimeout))
	}
	for {
		err := c.SetReadDeadline(time.Now().Add(keepWaitingInterval))
		if err == nil {
			_, err = c.in.Peek(1)
		}
		if err == nil {
			return c.SetReadDeadline(time.Now().Add(c.client.cfg.PieceTimeout))
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) || !r.KeepWaiting(c.member) {
			return err
		}
	}
}

// responseBody is the body of a response. When it has been read to its end, the connection is
// released.
type responseBody struct {
	from io.Reader
	conn *conn // nil once released or closed
	last bool
}

// Read implements io.Reader.
func (b *responseBody) Read(dst []byte) (int, error) {
	if b.conn == nil {
		return 0, io.EOF
	}
	if err := b.conn.SetReadDeadline(time.Now().Add(b.conn.client.cfg.PieceTimeout)); err != nil {
		return 0, err
	}
	n, err := b.from.Read(dst)
	if err == io.EOF && !b.last {
		b.conn.release()
		b.conn = nil
	}
	return n, err
}

// Close implements io.Closer.
func (b *responseBody) Close() error {
	if b.conn == nil {
		return nil
	}
	b.conn.close()
	b.conn = nil
	return nil
}
