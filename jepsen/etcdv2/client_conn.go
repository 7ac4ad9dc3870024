package etcdv2

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

// clientConn is a client's connection to one endpoint.
type clientConn struct {
	endpoint string
	conn     net.Conn
	reader   *bufio.Reader
	// Flags for the current operation: the deadline expired, the server closed the connection, any read failed, or the
	// client disconnected during a pause.
	expired, ended, failed, hungUp bool
	// used reports whether the connection has served an earlier operation. heard reports whether the current operation
	// has received any bytes.
	used, gotResponse bool
	// closes reports whether the last response had "Connection: close".
	closes bool
	// stalled reports whether the client paused long enough for the member to close the connection.
	stalled bool

	// Read throttling for the current operation, which is bounded by ctx and until.
	reading reading
	rng     *rand.Rand
	ctx     context.Context // a pause can be within any Read
	until   time.Time
	resumed time.Time // when the last pause ended
}

// Read implements io.Reader. It records connection errors, because the HTTP library does not always preserve them.
func (l *clientConn) Read(p []byte) (int, error) {
	if r := &l.reading; r.limited() && r.free == 0 {
		if err := l.nextPiece(); err != nil {
			l.failed = true
			l.hungUp = true
			return 0, err
		}
	}
	if r := &l.reading; r.limited() {
		p = p[:min(len(p), r.free)]
	}
	n, err := l.conn.Read(p)
	l.reading.free -= min(n, l.reading.free)
	l.gotResponse = l.gotResponse || n > 0
	l.failed = l.failed || err != nil
	if errors.Is(err, os.ErrDeadlineExceeded) {
		l.expired = true
	}
	if errors.Is(err, io.EOF) {
		l.ended = true
	}
	return n, err
}

// setDeadline applies ctx and until to the connection until release is called. release reports whether the connection
// can be reused.
func (l *clientConn) setDeadline(ctx context.Context, until time.Time) (release func() bool) {
	l.expired = false
	l.ended = false
	l.failed = false
	l.hungUp = false
	l.gotResponse = false
	l.ctx = ctx
	l.until = until
	l.resumed = time.Time{}
	fit := l.conn.SetDeadline(until) == nil
	stop := func() bool { return true }
	if ctx.Done() != nil {
		// A deadline in the past unblocks pending reads and writes.
		stop = context.AfterFunc(ctx, func() { _ = l.conn.SetDeadline(time.Unix(1, 0)) })
	}
	return func() bool { return stop() && fit && l.conn.SetDeadline(time.Time{}) == nil }
}

// reach returns the connection to c.Endpoint, dialing if necessary.
func (c *Client) reach(ctx context.Context, until time.Time) (*clientConn, error) {
	for _, l := range c.conns {
		if l.endpoint == c.Endpoint {
			return l, nil
		}
	}
	addr, err := hostPort(c.Endpoint)
	if err != nil {
		return nil, err
	}
	if !until.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, until)
		defer cancel()
	}
	conn, err := c.Connect(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", c.Endpoint, err)
	}
	l := &clientConn{endpoint: c.Endpoint, conn: conn}
	l.reader = bufio.NewReader(l)
	c.conns = append(c.conns, l)
	return l, nil
}

// Connect opens a connection to "host:port" with c.Dial, or with TCP if c.Dial is nil.
func (c *Client) Connect(ctx context.Context, addr string) (net.Conn, error) {
	if c.Dial == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	return c.Dial(ctx, addr)
}

// drop closes a connection and removes it from c.links.
func (c *Client) drop(l *clientConn) {
	_ = l.conn.Close() // the connection is being discarded
	c.forget(l)
}

func (c *Client) forget(l *clientConn) {
	c.conns = slices.DeleteFunc(c.conns, func(other *clientConn) bool { return other == l })
}

// hostPort returns the host:port of an endpoint URL. The port defaults to 80.
func hostPort(endpoint string) (string, error) {
	addr, ok := strings.CutPrefix(strings.TrimRight(endpoint, "/"), "http://")
	if !ok || addr == "" || strings.Contains(addr, "/") {
		return "", fmt.Errorf("endpoint: %q is not a member URL; expected http://HOST:PORT", endpoint)
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		addr = net.JoinHostPort(strings.Trim(addr, "[]"), "80")
	}
	return addr, nil
}
