package httpd

import (
	"testing"

	"holdfast/internal/bubble"
	"holdfast/internal/fair"

	"github.com/stretchr/testify/require"
)

func TestResizeClosesOnlyExcessConnectionsOfLargestClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{MaxConns: 8})
		connect := func(host string) *conn {
			c := dialFrom(t, f.network, host, clientAddr)
			resp, _ := c.roundTrip("GET", "/version", "")
			require.Equal(t, 200, resp.StatusCode)
			return c
		}
		modest := connect("modest")
		var newest *conn
		for range 7 {
			newest = connect("greedy")
		}
		resize := func(conns int) PortStats {
			limits := f.server.Limits()
			limits.MaxConns = conns
			f.server.Resize(limits)
			return f.server.Stats().Client
		}

		require.Equal(t, 8, resize(8).Conns)
		require.Empty(t, f.server.Warnings())
		stats := resize(3)
		require.Equal(t, []int{3, 3}, []int{stats.Conns, stats.ConnsLimit})
		for _, c := range []*conn{modest, newest} {
			resp, _ := c.roundTrip("GET", "/version", "")
			require.Equal(t, 200, resp.StatusCode)
		}

		resize(8)
		for range 5 {
			connect("greedy")
		}
		require.Equal(t, 8, f.server.Stats().Client.Conns)
	})
}

func TestResizeKeepsOpenStreams(t *testing.T) {
	streams := newOpenStreams(64, newClientMemory(1<<30), new(pressure))
	client := fair.Client{User: "app"}
	var pool *fair.Pool
	for range 40 {
		pool = streams.add(client, false)
	}
	streams.resize(32)
	require.EqualValues(t, 40, streams.load().Now)
	require.Nil(t, streams.add(fair.Client{User: "other"}, false))
	require.NotNil(t, streams.add(client, true), "leases can still be renewed")
	for range 20 {
		streams.remove(client, pool)
	}
	require.NotNil(t, streams.add(client, false))
}
