package transport

import (
	"context"
	"net"
)

// Network listens for and dials connections. Raft, peer RPCs and HTTP communicate only through this interface, so the
// same daemon can run over TCP or TLS, in tests, and in the simulator.
//
// Connections support deadlines and can be closed from any goroutine, which unblocks reads and writes. They deliver
// bytes reliably and in order, or fail.
type Network interface {
	// Listen listens for connections at addr, "host:port". With port 0 the network chooses a free
	// port; the listener's Addr returns it. An empty host means all addresses of this host.
	Listen(addr string) (net.Listener, error)
	// Dial opens a connection to addr, "host:port". It returns early if ctx is done. If ctx has no deadline, only the
	// network's own timeouts apply.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}
