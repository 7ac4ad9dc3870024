package limits

import (
	"net"
	"sync"
	"sync/atomic"

	"holdfast/transport"
)

// LimitConns returns a network whose listeners each allow at most conns concurrent connections. Excess connections are
// closed immediately.
func LimitConns(network transport.Network, conns int) transport.Network {
	return &limitedNetwork{Network: network, free: int64(conns)}
}

type limitedNetwork struct {
	transport.Network
	free int64
}

// Listen implements transport.Network.
func (n *limitedNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	if err != nil {
		return nil, err
	}
	limited := &listener{Listener: l}
	limited.free.Store(n.free)
	return limited, nil
}

type listener struct {
	net.Listener
	free atomic.Int64
}

// Accept implements net.Listener. It closes connections that exceed the limit, and waits for the next one.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.free.Add(-1) >= 0 {
			return &conn{Conn: c, from: l}, nil
		}
		l.free.Add(1)
		_ = c.Close()
	}
}

type conn struct {
	net.Conn
	from *listener
	once sync.Once
}

// Close implements net.Conn.
func (c *conn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() { c.from.free.Add(1) })
	return err
}
