package httpd

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Over the limit the connections that have been idle longest are closed, but not the many that
// share an event, which counts once.
func TestClientMemoryLimit(t *testing.T) {
	const size = minTrackedBytes
	server := &Server{clientMemory: newClientMemory(4 * size), conns: map[*serverConn]struct{}{}}
	conns := make([]*serverConn, 8)
	closed := func() (numbers []int) {
		for i, c := range conns {
			if c.Conn.(*stoppingConn).closed {
				numbers = append(numbers, i)
			}
		}
		return numbers
	}
	for i := range conns {
		conns[i] = &serverConn{Conn: &stoppingConn{countingConn: new(countingConn)}, server: server}
	}
	h, event := server.clientMemory, make([]byte, size)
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
	require.EqualValues(t, 4, h.load().Refused)
}

// A connection with a change that is being carried out stays open. Instead those are closed that send
// more.
func TestClientMemoryKeepsChangesInProgress(t *testing.T) {
	server := &Server{clientMemory: newClientMemory(2 * minTrackedBytes), conns: map[*serverConn]struct{}{}}
	open := func(keep time.Time) bool {
		c := &serverConn{Conn: &stoppingConn{countingConn: new(countingConn)}, server: server}
		return server.clientMemory.set(c, minTrackedBytes, nil, keep)
	}
	later := time.Now().Add(time.Hour)
	require.True(t, open(later))
	require.True(t, open(later))
	require.False(t, open(time.Time{}))
	require.True(t, open(later))
	require.EqualValues(t, 3*minTrackedBytes, server.clientMemory.load().Now)
	require.EqualValues(t, 1, server.clientMemory.load().Refused)
}

// Clients that stop while they send a large body, or while they read a large response, do not keep
// others from being served.
func TestSlowClientsDoNotBlockOthers(t *testing.T) {
	f := newFixture(t, Limits{MaxClientMemory: 4 << 20})
	value := strings.Repeat("v", 1<<20)
	f.put("/large", value)
	var silent []net.Conn
	for i := range 10 {
		c := f.dial()
		if i%2 == 0 {
			_, _ = io.WriteString(c, fmt.Sprintf("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", len(value)+1, value))
		} else {
			c.send(request("GET", "/v2/keys/large", ""))
		}
		silent = append(silent, c)
	}
	f.eventually("some were closed", func() bool { return f.server.Stats().ClientMemory.Refused >= 4 })
	c := f.dial()
	for range 5 {
		resp, _ := c.ask("PUT", "/v2/keys/mine", "value="+value)
		require.Equal(t, 2, resp.StatusCode/100)
		_, body := c.ask("GET", "/v2/keys/mine", "")
		require.Contains(t, body, value)
	}
	require.LessOrEqual(t, f.server.Stats().ClientMemory.Now, uint64(4<<20))
	for _, c := range silent {
		require.NoError(t, c.Close())
	}
	f.eventually("no memory is counted", func() bool { return f.server.Stats().ClientMemory.Now == 0 })
}
