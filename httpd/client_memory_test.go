package httpd

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/fair"

	"github.com/stretchr/testify/require"
)

// fakeConn returns a connection from a host that only records whether it is closed.
func (s *connections) fakeConn(host string) *serverConn {
	return s.newConn(new(countingConn), fair.Client{Host: host}, &s.clientPort)
}

// Over the limit the connections that have been idle longest are closed, but not the many that
// share an event, which counts once.
func TestMemoryLimitClosesLongestIdleConnections(t *testing.T) {
	const size = minTrackedBytes
	server := &connections{clientMemory: newClientMemory(4 * size), conns: map[*serverConn]struct{}{}}
	conns := make([]*serverConn, 8)
	closed := func() (numbers []int) {
		for i, c := range conns {
			if c.Conn.(*countingConn).closed {
				numbers = append(numbers, i)
			}
		}
		return numbers
	}
	for i := range conns {
		conns[i] = server.fakeConn("client")
	}
	h := server.clientMemory
	event := make([]byte, size)
	for _, c := range conns[:4] {
		h.set(c, size, &event[size-1], time.Time{})
	}
	require.EqualValues(t, size, h.load().Now)
	for _, c := range conns[4:7] {
		h.set(c, size, nil, time.Time{})
	}
	h.set(conns[4], size, nil, time.Time{}) // it has sent more
	require.Empty(t, closed())
	h.set(conns[7], size, nil, time.Time{})
	require.Equal(t, []int{5}, closed())
	h.set(conns[7], 3*size, nil, time.Time{})
	require.Equal(t, []int{4, 5, 6}, closed())
	h.set(conns[7], 4*size, nil, time.Time{})
	require.Equal(t, []int{4, 5, 6, 7}, closed(), "closing another one would free nothing")
	h.set(conns[0], 0, nil, time.Time{})
	require.EqualValues(t, size, h.load().Now)
	for _, c := range conns[1:4] {
		h.set(c, 0, nil, time.Time{})
	}
	require.Zero(t, h.load().Now)
	require.Empty(t, h.shared)
	require.EqualValues(t, 4, h.load().Rejected)
}

// A client that is reading the response to a write loses its other connections first.
func TestMemoryLimitClosesConnectionsWithWritesLast(t *testing.T) {
	server := &connections{clientMemory: newClientMemory(2 * minTrackedBytes), conns: map[*serverConn]struct{}{}}
	open := func(protectedUntil time.Time) *serverConn {
		c := server.fakeConn("client")
		server.clientMemory.set(c, minTrackedBytes, nil, protectedUntil)
		return c
	}
	later := time.Now().Add(time.Hour)
	first := open(later)
	open(later)
	require.True(t, open(time.Time{}).untracked)
	require.False(t, first.untracked)
	require.False(t, open(later).untracked)
	require.True(t, first.untracked)
}

// Clients that stop while they send a large body, or while they read a large response, do not keep
// others from being served.
func TestSlowClientsDoNotBlockOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const size = 250 << 10 // a longer value would be encoded while it is sent
		f := newFixture(t, Limits{MaxClientMemory: 4 * size})
		value := strings.Repeat("v", size)
		f.put("/large", value)
		var silent []net.Conn
		for i := range 10 {
			c := f.dial()
			if i%2 == 0 {
				_, _ = io.WriteString(c,
					fmt.Sprintf("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", len(value)+1, value))
			} else {
				c.send(request("GET", "/v2/keys/large", ""))
			}
			silent = append(silent, c)
		}
		f.eventually("some were closed", func() bool { return f.server.Stats().ClientMemory.Rejected >= 4 })
		c := f.dial()
		for range 5 {
			resp, _ := c.roundTrip("PUT", "/v2/keys/mine", "value="+value)
			require.Equal(t, 2, resp.StatusCode/100)
			_, body := c.roundTrip("GET", "/v2/keys/mine", "")
			require.Contains(t, body, value)
		}
		require.LessOrEqual(t, f.server.Stats().ClientMemory.Now, uint64(4*size))
		for _, c := range silent {
			require.NoError(t, c.Close())
		}
		f.eventually("no memory is counted", func() bool { return f.server.Stats().ClientMemory.Now == 0 })
	})
}

// liveHeap returns the bytes that are reachable in this process.
func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The ops port responds without waiting for a body.
func TestOpsPortDoesNotReadRequestBodies(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		ln, err := f.network.Host("server").Listen("server:9")
		require.NoError(t, err)
		go func() { _ = f.server.ServeOps(ln) }()
		for _, framing := range []string{
			"Content-Length: 4000000", "Transfer-Encoding: chunked", "Content-Length: 1\r\nExpect: 100-continue",
		} {
			raw, err := f.clients.Dial(t.Context(), "server:9")
			require.NoError(t, err)
			c := &conn{Conn: raw, t: t, br: bufio.NewReader(raw)}
			resp, _ := c.roundTrip("POST", "/metrics", "", framing)
			require.Equal(t, 405, resp.StatusCode, framing)
			require.True(t, resp.Close, framing)
			require.NoError(t, c.Close())
		}
	})
}
