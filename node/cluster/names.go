package cluster

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"sync"

	"holdfast/transport"
)

// namedNetwork records the host name from which each join address was resolved. Nodes dial the IP address, but the
// peer's certificate may list either the name or the address.
type namedNetwork struct {
	transport.Network
	mu    sync.Mutex
	hosts map[string]resolvedHost // keyed by IP address and port
}

type resolvedHost struct {
	name   string
	byName bool // verify certificates against the name first
}

func (n *namedNetwork) resolved(addr, name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts == nil || len(n.hosts) >= maxContacts {
		n.hosts = map[string]resolvedHost{}
	}
	n.hosts[addr] = resolvedHost{name: name, byName: n.hosts[addr].byName}
}

// Dial implements transport.Network.
func (n *namedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	n.mu.Lock()
	host := n.hosts[addr]
	n.mu.Unlock()
	dial := func() (net.Conn, error) {
		if host.byName {
			return n.Network.Dial(transport.WithServerName(ctx, host.name), addr)
		}
		return n.Network.Dial(ctx, addr)
	}
	c, err := dial()
	if host.name == "" || !errors.As(err, &x509.HostnameError{}) {
		return c, err
	}
	host.byName = !host.byName
	n.mu.Lock()
	n.hosts[addr] = host
	n.mu.Unlock()
	return dial()
}
