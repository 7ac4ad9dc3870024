package replica

import (
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/transport"
)

// busyListener closes its first connection at once, as a member does that has too many.
type busyListener struct {
	net.Listener
	once sync.Once
}

func (l *busyListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	l.once.Do(func() {
		if err == nil {
			if err = c.Close(); err == nil {
				c, err = l.Listener.Accept()
			}
		}
	})
	return c, err
}

// A member that closes a connection because it is busy is not taken for one of the first builds, which cannot
// read what newer ones write.
func TestBusyMemberIsNotOfTheFirstBuilds(t *testing.T) {
	memory := transport.NewMemory()
	ln, err := memory.Host("busy").Listen("busy:2380")
	require.NoError(t, err)
	mux := transport.NewMux(&busyListener{Listener: ln}, transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel})
	defer func() { require.NoError(t, mux.Close()) }()

	c, peer, err := dialMember(t.Context(), memory.Host("asks"), "busy:2380", transport.ClusterIdentity{})
	require.NoError(t, err)
	require.NoError(t, c.Close())
	require.EqualValues(t, kernel.BuildFeatureLevel, peer.FeatureLevel)
}
