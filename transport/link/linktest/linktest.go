package linktest

import (
	"context"
	"net"
	"sync"
	"testing"

	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// NewManager returns the manager of a member that listens at port 2380 of a host. The caller must start it. It is closed
// by stop, or when the test ends.
func NewManager(
	t testing.TB, network *transporttest.Memory, host, memberID string, identity transport.ClusterIdentity,
) (m *link.Manager, stop func()) {
	t.Helper()
	addr := host + ":2380"
	port, err := network.Host(host).Listen(addr)
	require.NoError(t, err)
	mux := transport.NewMux(port, identity)
	m = link.NewManager(link.Config{
		MemberID: memberID,
		Addr:     func() string { return addr },
		Mux:      mux,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			conn, _, err := transport.DialProto(ctx, network.Host(host), addr, transport.ProtoLink, identity)
			return conn, err
		},
	})
	stop = sync.OnceFunc(func() {
		require.NoError(t, mux.Close())
		m.Close()
	})
	t.Cleanup(stop)
	return m, stop
}
