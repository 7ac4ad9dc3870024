package transport

import (
	"context"
	"fmt"
	"net"

	"holdfast/transport/latency"
)

// tcpNetwork is the operating system's TCP.
type tcpNetwork struct{}

// TCP returns the operating system's TCP as a [Network]. It sends keep-alive probes every 15
// seconds, so that a dead peer is detected on an idle connection. It sets TCP_NODELAY, because
// delayed packets would delay commits. Connections are not encrypted; see [TLS].
func TCP() Network { return tcpNetwork{} }

func (tcpNetwork) Listen(addr string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAlive: keepAlive}
	l, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("transport: listen on %s: %w", addr, err)
	}
	return l, nil
}

// Dial implements Network. Go enables TCP_NODELAY on all connections by default; a test verifies this.
func (tcpNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	// Without a deadline, the dialer would spend all of its time on the first address of a host.
	d := net.Dialer{KeepAlive: keepAlive, Deadline: latency.Expiry(ctx)}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("transport: dial %s: %w", addr, err)
	}
	return c, nil
}
