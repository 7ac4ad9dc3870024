//go:build gate

package httpd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast/transport"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// overTCP serves on a TCP socket, too. Unlike in memory, there a connection that is closed with
// unread bytes may destroy responses.
func (f *fixture) overTCP() func() *conn {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(f.t, err)
	served := make(chan error, 1)
	go func() { served <- f.server.Serve(meteredListener{Listener: ln}) }()
	f.t.Cleanup(func() {
		_ = f.server.Shutdown(context.Background())
		require.NoError(f.t, <-served)
	})
	return func() *conn { return dial(f.t, transport.TCP(), ln.Addr().String()) }
}

// meteredListener accepts meteredConns.
type meteredListener struct{ net.Listener }

func (ln meteredListener) Accept() (net.Conn, error) {
	c, err := ln.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &meteredConn{TCPConn: c.(*net.TCPConn)}, nil
}

// meteredConn counts the bytes that the server has read.
type meteredConn struct {
	*net.TCPConn
	received atomic.Int64
}

func (c *meteredConn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	c.received.Add(int64(n))
	return n, err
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
			f := newRealTimeFixture(t, Limits{})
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
		return f.server.longPolls.Load() == 1 && c.Conn.(*meteredConn).received.Load() == int64(len(sent))
	}
	return false
}

// Clients write without pause on persistent connections. Every write that is stored when the server
// has stopped was acknowledged.
func TestShutdownUnderLoadAcknowledgesAppliedWrites(t *testing.T) {
	for range 5 {
		f := newRealTimeFixture(t, Limits{})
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

// A server that closes a connection while the client still sends lets the client read all earlier
// responses.
func TestClosingConnectionDeliversEarlierResponses(t *testing.T) {
	value := strings.Repeat("v", 200<<10)
	rest := strings.Repeat("x", maxPipelined+maxPipelined/2)
	watch := request("GET", "/v2/keys/k?wait=true&waitIndex=1000", "")
	for _, tt := range []struct {
		name, sent string
		halfClosed bool
	}{
		{"too much during a watch", watch + rest, true},
		{"far too much during a watch", watch + strings.Repeat(rest, 3), false},
		{"no request", "no request\r\n\r\n" + rest, true},
		{"an unknown encoding", "PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: x\r\n\r\n" + rest, true},
		{"a last request", request("GET", "/v2/keys/k", "", "Connection: close") + rest, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newRealTimeFixture(t, Limits{})
			f.put("/large", value)
			c := f.overTCP()()
			tcp := c.Conn.(*net.TCPConn)
			// So that the server's socket keeps most of the response.
			require.NoError(t, tcp.SetReadBuffer(16<<10))
			// The server may have closed before the end.
			_, _ = io.WriteString(c, request("GET", "/v2/keys/large", "")+tt.sent)
			if tt.halfClosed {
				require.NoError(t, tcp.CloseWrite())
			}
			f.requireNoLeaks()
			_, body := c.readResponse("GET")
			require.Contains(t, body, value)
		})
	}
}
