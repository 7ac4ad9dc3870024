package fair

import (
	"cmp"
	"fmt"
	"net"
)

// Client identifies the holder of a share.
type Client struct {
	// User is the authenticated user or token, Guests for a client without valid credentials, or "" if clients are
	// known only by their addresses. All addresses of a user have one share together.
	User string
	// Host is the connection's remote address, without the port.
	Host string
	// Origin is the client on whose behalf a proxy at Host claims to act, or "". It need not be verified:
	// it only subdivides the share of Host.
	Origin string
}

// Guests is the Client.User of all clients without valid credentials while authentication is enabled.
const Guests = "\x00guests"

// ClientAt returns the client at the remote address of a connection.
func ClientAt(addr net.Addr) Client {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		host = addr.String()
	}
	return Client{Host: host}
}

// Address returns the client's address for display: its Host, or "ORIGIN via HOST" if Host claims to be a proxy. Any client
// can claim that, so the result always includes Host, and Origin only if it is a plain IP address.
func (c Client) Address() string {
	if c.Origin == "" || net.ParseIP(c.Origin) == nil {
		return c.Host
	}
	return c.Origin + " via " + c.Host
}

// Owner returns the name of the share that the client draws on: its user or, if it has none, its host.
func (c Client) Owner() string { return cmp.Or(c.User, c.Host) }

// String describes the client for a log.
func (c Client) String() string {
	switch c.User {
	case "":
		return c.Host
	case Guests:
		return "clients without credentials, such as " + c.Host
	}
	return fmt.Sprintf("user %q at %s", c.User, c.Host)
}
