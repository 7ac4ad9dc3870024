package httpd

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// stored reports whether a key exists.
func (f *fixture) stored(key string) bool {
	view, err := f.member.Linearizable(context.Background())
	require.NoError(f.t, err)
	_, refused := view.Get(key)
	return refused == nil
}

// lateRequest is a connection on which a request arrives at the moment when a shutdown interrupts
// its read.
type lateRequest struct {
	net.Conn               // for its addresses
	requests []string      // the first arrives at once, the others late
	reached  chan struct{} // closed by the shutdown, or with the connection
	once     sync.Once

	mu        sync.Mutex
	closed    bool
	responses []string
}

func (c *lateRequest) Read(p []byte) (int, error) {
	if len(c.requests) == 1 {
		<-c.reached
	}
	if len(c.requests) == 0 {
		return 0, io.EOF
	}
	n := copy(p, c.requests[0])
	c.requests = c.requests[1:]
	return n, nil
}

func (c *lateRequest) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	c.responses = append(c.responses, string(p))
	return len(p), nil
}

func (c *lateRequest) SetWriteDeadline(time.Time) error { return nil }

func (c *lateRequest) SetReadDeadline(t time.Time) error {
	if !t.After(time.Now()) {
		c.once.Do(func() { close(c.reached) })
	}
	return nil
}

func (c *lateRequest) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.once.Do(func() { close(c.reached) })
	return nil
}

// oneConn is a listener that accepts one connection.
type oneConn struct {
	net.Listener
	conns chan net.Conn
	once  sync.Once
}

func (l *oneConn) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *oneConn) Close() error {
	l.once.Do(func() { close(l.conns) })
	return nil
}

// If a request arrives just when its idle connection is about to be closed, the connection is
// closed after the response.
func TestRequestArrivingDuringShutdownIsServed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		bare, other := net.Pipe()
		defer bare.Close()
		defer other.Close()
		c := &lateRequest{Conn: bare, reached: make(chan struct{}),
			requests: []string{request("GET", "/v2/keys/", ""), request("PUT", "/v2/keys/late", "value=x")}}
		ln := &oneConn{conns: make(chan net.Conn, 1)}
		ln.conns <- c
		served := make(chan error, 1)
		go func() { served <- f.server.Serve(ln) }()
		f.eventually("the first is served", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return len(c.responses) == 1
		})
		require.NoError(t, f.server.Shutdown(context.Background()))
		require.True(t, f.stored("/late"))
		require.Len(t, c.responses, 2)
		require.Contains(t, c.responses[1], "201 Created")
		require.Contains(t, c.responses[1], "Connection: close")
		require.NoError(t, <-served)
	})
}

// Connections that do not end in time are closed, and the error says so.
func TestShutdownTimeoutClosesConnections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		entered := make(chan struct{})
		leave := make(chan struct{})
		slow := newServer(f.node, Config{})
		slow.http.Handler = func(*fasthttp.RequestCtx) {
			close(entered)
			<-leave
		}
		ln, err := f.network.Host("server").Listen("server:1")
		require.NoError(t, err)
		served := make(chan error, 1)
		go func() { served <- slow.Serve(ln) }()
		c, err := f.network.Host("client").Dial(context.Background(), "server:1")
		require.NoError(t, err)
		_, err = io.WriteString(c, request("GET", "/", ""))
		require.NoError(t, err)
		<-entered
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		require.ErrorContains(t, slow.Shutdown(ctx), "1 connections were closed forcibly")
		close(leave)
		rest, err := io.ReadAll(c)
		require.NoError(t, err)
		require.Empty(t, rest)
		require.NoError(t, <-served)
	})
}
