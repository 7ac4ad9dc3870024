package httpd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// overTCP serves on a TCP socket, too. Unlike in memory, there a connection that is closed with
// unread bytes may destroy responses.
func (f *fixture) overTCP() (dial func() *conn) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(f.t, err)
	served := make(chan error, 1)
	go func() { served <- f.server.Serve(ln) }()
	f.t.Cleanup(func() {
		_ = f.server.Shutdown(context.Background())
		require.NoError(f.t, <-served)
	})
	return func() *conn {
		c, err := net.Dial("tcp", ln.Addr().String())
		require.NoError(f.t, err)
		f.t.Cleanup(func() { _ = c.Close() })
		require.NoError(f.t, c.SetDeadline(time.Now().Add(20*time.Second)))
		return &conn{Conn: c, t: f.t, br: bufio.NewReader(c)}
	}
}

// stored reports whether a key exists.
func (f *fixture) stored(key string) bool {
	view, err := f.member.Linearizable(context.Background())
	require.NoError(f.t, err)
	_, refused := view.Get(key)
	return refused == nil
}

// A shutdown may come at any point of a request: every request that is executed gets a response, and
// the response says that the connection will be closed.
func TestShutdownRespondsToEveryExecutedRequest(t *testing.T) {
	put := func(key string) string { return request("PUT", "/v2/keys/"+key, "value=x") }
	const watch = "GET /v2/keys/watched?wait=true HTTP/1.1\r\nHost: h\r\n\r\n"
	half := len(put("a")) - 3
	for _, row := range []struct {
		name string
		// before is sent and read before the stop, early when it begins, and late when the server
		// reads nothing more.
		before, early, late string
		want                []int
		stored              []string
		notStored           []string
	}{
		{name: "idle", late: put("late")},
		{name: "idle, and a request comes", early: put("a"), want: []int{201}, stored: []string{"/a"}},
		{name: "half a head", before: put("a")[:20], early: put("a")[20:], want: []int{201}, stored: []string{"/a"}},
		{name: "half a head for ever", before: put("a")[:20], want: []int{503}, notStored: []string{"/a"}},
		{name: "half a body", before: put("a")[:half], early: put("a")[half:], want: []int{201}, stored: []string{"/a"}},
		{name: "half a body for ever", before: put("a")[:half], want: []int{503}, notStored: []string{"/a"}},
		{
			name:      "requests after one",
			early:     put("a") + put("b") + put("c"),
			want:      []int{201},
			stored:    []string{"/a"},
			notStored: []string{"/b", "/c"},
		},
		{name: "a watch", before: watch, want: []int{200}},
		{name: "a request after a watch", before: watch + put("a"), want: []int{200, 201}, stored: []string{"/a"}},
		{
			name:   "half a request after a watch",
			before: watch + put("a")[:half],
			early:  put("a")[half:],
			want:   []int{200, 201},
			stored: []string{"/a"},
		},
		{name: "a watch after a watch", before: watch + watch, want: []int{200, 200}},
		{name: "a watch that comes", early: watch, want: []int{200}},
	} {
		t.Run(row.name, func(t *testing.T) {
			f := newFixture(t, Limits{})
			c := f.overTCP()()
			if row.before == "" {
				c.roundTrip("GET", "/v2/keys/", "") // the connection is idle after that
			}
			c.send(row.before)
			f.eventually("all is read", func() bool { return f.reads(row.before) })
			f.server.beginStop()
			c.send(row.early)
			var last *http.Response
			expectStatus := func(status int) {
				last, _ = c.readResponse("GET")
				assert.Equal(t, status, last.StatusCode)
			}
			if slices.Contains(row.want, fasthttp.StatusServiceUnavailable) {
				f.server.interruptReads(stageCloseIdle)
				f.server.interruptReads(stageRejectPartial)
			}
			for _, status := range row.want {
				expectStatus(status)
			}
			f.server.interruptReads(stageCloseIdle)
			_, _ = io.WriteString(c, row.late) // the connection may be closed already
			rest, _ := io.ReadAll(c.br)        // the connection may be reset
			require.NoError(t, c.Close())
			require.NoError(t, f.server.Shutdown(context.Background()))
			// A request that arrives while the read is being interrupted may still be served.
			require.Equal(t, len(rest) > 0, f.stored("/late"), "%s", rest)
			for _, key := range row.stored {
				require.True(t, f.stored(key), key)
			}
			for _, key := range row.notStored {
				require.False(t, f.stored(key), key)
			}
			if last != nil && !strings.HasPrefix(row.before, "GET") {
				require.True(t, last.Close, "the response says that the connection ends")
			}
		})
	}
}

// reads reports whether the server has read what a client has sent: a part of a request, or a watch
// and what follows it.
func (f *fixture) reads(sent string) bool {
	f.server.mu.Lock()
	defer f.server.mu.Unlock()
	for c := range f.server.conns {
		if !strings.HasPrefix(sent, "GET") {
			return sent == "" || c.active.Load()
		}
		w := c.feed.Load()
		if w == nil {
			return false
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.pipelined == (strings.Index(sent, "\r\n\r\n") < len(sent)-4)
	}
	return false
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
}

// Clients write without pause on persistent connections. Every write that is stored when the server
// has stopped was acknowledged.
func TestShutdownUnderLoadAcknowledgesAppliedWrites(t *testing.T) {
	for range 5 {
		f := newFixture(t, Limits{})
		dial := f.overTCP()
		var writers sync.WaitGroup
		var mu sync.Mutex
		unanswered := map[string]error{}
		began := make(chan struct{}, 64)
		for n := range 64 {
			c := dial()
			writers.Go(func() {
				defer c.Close()
				for i := 0; ; i++ {
					key := fmt.Sprintf("/k-%d-%d", n, i)
					_, err := io.WriteString(c, request("PUT", "/v2/keys"+key, "value=x"))
					var resp *http.Response
					if err == nil {
						resp, err = http.ReadResponse(c.br, nil)
					}
					if err == nil {
						_, err = io.Copy(io.Discard, resp.Body)
					}
					if err != nil {
						mu.Lock()
						unanswered[key] = err
						mu.Unlock()
						return
					}
					if i == 3 {
						began <- struct{}{}
					}
					if resp.Close {
						return
					}
				}
			})
		}
		for range 64 {
			<-began
		}
		require.NoError(t, f.server.Shutdown(context.Background()))
		writers.Wait()
		for key, err := range unanswered {
			require.False(t, f.stored(key), "%s was carried out, and its client got: %v", key, err)
		}
	}
}

// Connections that do not end in time are closed, and the error says so.
func TestShutdownTimeoutClosesConnections(t *testing.T) {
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
}
