package forward

import (
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"holdfast/node/internal/metric"
	"holdfast/transport/transporttest"
)

// startRawServer starts a server. send writes data to a new connection, and waits until the server has reacted.
func startRawServer(t *testing.T) (server *Server, send func(data []byte) net.Conn) {
	network := transporttest.NewMemory()
	ln, err := network.Host("n1").Listen(leaderAddr)
	require.NoError(t, err)
	server = NewServer(fakeLeader{}, ln, nil)
	t.Cleanup(server.Close)
	return server, func(data []byte) net.Conn {
		c, err := network.Host("n0").Dial(t.Context(), leaderAddr)
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		_, _ = c.Write(data) // fails if the server has rejected the connection
		synctest.Wait()
		return c
	}
}

func TestServerClosesConnectionAfterGarbage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, send := startRawServer(t)
		for name, data := range map[string][]byte{
			"zeros":        make([]byte, 100),
			"HTTP":         []byte("GET / HTTP/1.1\r\n\r\n"),
			"unknown kind": appendFrame(nil, frame{kind: 0xff}),
		} {
			c := send(data)
			require.Zero(t, server.Stats().Conns.Now, name)
			response, err := io.ReadAll(c)
			require.NoError(t, err, name)
			require.Empty(t, response, name)
		}
	})
}

func TestConnectionsWithIncompleteRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, send := startRawServer(t)
		head := appendFrame(nil, frame{kind: framePropose, body: make([]byte, 100)})[:frameHeadBytes]
		first := send(head)
		for range maxPeerConns {
			send(head)
		}
		full := metric.Gauge{Now: maxPeerConns, Limit: maxPeerConns, Rejected: 1}
		require.Equal(t, full, server.Stats().Conns)

		require.NoError(t, first.Close())
		synctest.Wait()
		send(head)
		require.Equal(t, full, server.Stats().Conns, "a closed connection can be replaced")
	})
}
