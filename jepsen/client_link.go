package jepsen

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

// link is a client's connection to one endpoint.
type link struct {
	endpoint string
	conn     net.Conn
	reader   *bufio.Reader
	// What happened during the current operation: its time was up, the server closed the connection,
	// there was any error at all, or the client hung up in a pause.
	expired, ended, failed, hungUp bool
	// used reports that there was an earlier operation on the connection, heard that some of an answer
	// came during the current one.
	used, heard bool
	// closes reports that an answer was the last one on the connection.
	closes bool
	// keptWaiting reports that the client paused for so long that the member may have closed the connection.
	keptWaiting bool

	// How the client reads during the current operation. ctx and until limit its time.
	reading reading
	rng     *rand.Rand
	ctx     context.Context //nolint:containedctx // a pause can be within any Read
	until   time.Time
	resumed time.Time // the end of the last pause
}

// Read records errors that those of the HTTP library do not always show.
func (l *link) Read(p []byte) (int, error) {
	if r := &l.reading; r.limited() && r.free == 0 {
		if err := l.nextPiece(); err != nil {
			l.failed, l.hungUp = true, true
			return 0, err
		}
	}
	if r := &l.reading; r.limited() {
		p = p[:min(len(p), r.free)]
	}
	n, err := l.conn.Read(p)
	l.reading.free -= min(n, l.reading.free)
	l.heard = l.heard || n > 0
	l.failed = l.failed || err != nil
	if errors.Is(err, os.ErrDeadlineExceeded) {
		l.expired = true
	}
	if errors.Is(err, io.EOF) {
		l.ended = true
	}
	return n, err
}

// setDeadline limits the time of the current operation on the connection until release is called.
// That reports whether the connection can be used again.
func (l *link) setDeadline(ctx context.Context, until time.Time) (release func() bool) {
	l.expired, l.ended, l.failed, l.hungUp, l.heard = false, false, false, false, false
	l.ctx, l.until, l.resumed = ctx, until, time.Time{}
	fit := l.conn.SetDeadline(until) == nil
	stop := func() bool { return true }
	if ctx.Done() != nil {
		// A deadline in the past ends blocked reads and writes.
		stop = context.AfterFunc(ctx, func() { _ = l.conn.SetDeadline(time.Unix(1, 0)) })
	}
	return func() bool { return stop() && fit && l.conn.SetDeadline(time.Time{}) == nil }
}

// reach returns the connection to the endpoint, and makes one if there is none.
func (c *Client) reach(ctx context.Context, until time.Time) (*link, error) {
	for _, l := range c.links {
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
	dial := c.Dial
	if dial == nil {
		dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	conn, err := dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", c.Endpoint, err)
	}
	l := &link{endpoint: c.Endpoint, conn: conn}
	l.reader = bufio.NewReader(l)
	c.links = append(c.links, l)
	return l, nil
}

// drop closes and forgets a connection.
func (c *Client) drop(l *link) {
	_ = l.conn.Close() // the connection is not used any more
	c.forget(l)
}

func (c *Client) forget(l *link) {
	c.links = slices.DeleteFunc(c.links, func(other *link) bool { return other == l })
}

// hostPort returns the address of the endpoint.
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
