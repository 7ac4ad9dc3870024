package proxy

import (
	"context"
	"fmt"
	"net"
	"net/url"

	"holdfast/transport"
)

// Networks connect to members by their client URLs.
type Networks struct {
	// HTTP dials http:// URLs.
	HTTP transport.Network
	// HTTPS dials https:// URLs with TLS. It may be nil.
	HTTPS transport.Network
}

// Dial opens a connection to a member.
func (n Networks) Dial(ctx context.Context, member string) (net.Conn, error) {
	u, err := url.Parse(member)
	switch {
	case err != nil:
		return nil, fmt.Errorf("client URL: %w", err)
	case u.Scheme == "unix" || u.Scheme == "unixs": // on this host, the path could belong to another program
		return nil, fmt.Errorf(
			"cannot connect to %s: requests are not proxied to sockets; advertise an http or https URL as well",
			member)
	case u.Scheme != "https":
		return n.HTTP.Dial(ctx, u.Host)
	case n.HTTPS == nil:
		return nil, fmt.Errorf(
			"cannot connect to %s: this node has no TLS certificates; start it with --trusted-ca-file",
			member)
	}
	return n.HTTPS.Dial(ctx, u.Host)
}
